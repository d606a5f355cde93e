//! The settings of Kerberos, as Java's clients and librdkafka name them.
use super::{
    Error,
    table::{Setting, setting},
};
use crate::sasl::{Jaas, Kerberos, kerberos::module_of_jaas_file};

#[derive(Default)]
pub(super) struct KerberosDraft {
    service_name: Option<String>,
    principal: Option<String>,
    keytab: Option<String>,
}

pub(super) const KERBEROS_SETTINGS: &[Setting<KerberosDraft>] = &[
    setting("sasl.kerberos.service.name", &[], |d, v| {
        v.optional_text(&mut d.service_name)
    }),
    setting("sasl.kerberos.principal", &[], |d, v| {
        v.optional_text(&mut d.principal)
    }),
    setting("sasl.kerberos.keytab", &[], |d, v| {
        v.optional_text(&mut d.keytab)
    }),
];

impl KerberosDraft {
    /// Whether settings without `sasl.mechanism` mean its default, GSSAPI. If there is no
    /// login module for it, the mechanism has more likely been forgotten.
    pub(super) fn has_login_module(&self, jaas: Option<&Jaas>) -> bool {
        match jaas {
            Some(jaas) => jaas.class == Kerberos::LOGIN_MODULE,
            None => self.service_name.is_some() && has_jaas_file(),
        }
    }

    /// Lays the settings over the login module, or else over what the program has set.
    pub(super) fn finish(
        &self,
        jaas: Option<&Jaas>,
        in_code: Option<&Kerberos>,
    ) -> Result<Kerberos, Error> {
        let unusable = |reason| Error::BadValue {
            key: "sasl.mechanism".to_owned(),
            value: Kerberos::MECHANISM.to_owned(),
            expected: format!("a login for Kerberos, but {reason}"),
        };
        let read = |module: Option<Jaas>| {
            let options = module.map(|module| module.options).unwrap_or_default();
            Kerberos::from_jaas(&options, self.service_name.as_deref())
        };
        let found = match (jaas, in_code) {
            (None, Some(in_code)) => Ok(in_code.clone()),
            (None, None) if self.keytab.is_none() => module_of_jaas_file().and_then(read),
            _ => read(jaas.cloned()),
        };

        let mut kerberos = found.map_err(unusable)?;
        kerberos.service_name = self.service_name.clone().unwrap_or(kerberos.service_name);
        kerberos.principal = self.principal.clone().or(kerberos.principal);
        kerberos.keytab = self.keytab.clone().or(kerberos.keytab);
        Ok(kerberos)
    }
}

/// Whether the JAAS file of this process has a login for Kerberos.
pub(super) fn has_jaas_file() -> bool {
    matches!(module_of_jaas_file(), Ok(Some(_)))
}
