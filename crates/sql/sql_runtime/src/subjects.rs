//! The subjects of a topic in the schema registry.
use schema::registry::Registry;
use sql_values::shared::rejection::Rejection;

/// Deletes the subjects of a topic that is deleted, so that a new topic of this name can have other
/// schemas.
pub fn delete_subjects(topic: &str, registry: &dyn Registry) -> Result<(), Rejection> {
    for part in ["key", "value"] {
        match registry.delete_subject(&format!("{topic}-{part}")) {
            Ok(()) | Err(schema::Error::NotFound(_)) => {}
            Err(error) => {
                return Err(Rejection::new(format!(
                    "Could not clean up the schema registry for topic: {topic}: {error}"
                )));
            }
        }
    }
    Ok(())
}
