use crate::{Address, Config, Error};

/// The argument of [`crate::Cluster::connect`]: a [`Config`], or only addresses of brokers.
pub trait IntoConfig {
    /// Returns the settings. Fails if an address is not valid.
    fn into_config(self) -> Result<Config, Error>;
}

impl IntoConfig for Config {
    fn into_config(self) -> Result<Config, Error> {
        Ok(self)
    }
}

/// One or more addresses as `HOST:PORT`, separated by commas.
impl IntoConfig for &str {
    fn into_config(self) -> Result<Config, Error> {
        Ok(Config::new(Address::parse_list(self)?))
    }
}

/// One or more addresses as `HOST:PORT`, separated by commas.
impl IntoConfig for &String {
    fn into_config(self) -> Result<Config, Error> {
        self.as_str().into_config()
    }
}

/// One or more addresses as `HOST:PORT`, separated by commas.
impl IntoConfig for String {
    fn into_config(self) -> Result<Config, Error> {
        self.as_str().into_config()
    }
}

impl IntoConfig for Address {
    fn into_config(self) -> Result<Config, Error> {
        Ok(Config::new(vec![self]))
    }
}

impl IntoConfig for Vec<Address> {
    fn into_config(self) -> Result<Config, Error> {
        Ok(Config::new(self))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_a_configuration() {
        let at = |port| Address {
            host: "a".to_owned(),
            port,
        };
        for (config, expected) in [
            ("a:1".into_config(), vec![at(1)]),
            ("a:1,a:2".to_owned().into_config(), vec![at(1), at(2)]),
            ((&"a:1".to_owned()).into_config(), vec![at(1)]),
            (at(1).into_config(), vec![at(1)]),
            (vec![at(1), at(2)].into_config(), vec![at(1), at(2)]),
            (Config::new(vec![at(3)]).into_config(), vec![at(3)]),
        ] {
            assert_eq!(config.unwrap().bootstrap, expected);
        }
        assert!(matches!("a:b".into_config(), Err(Error::Address(_))));
    }
}
