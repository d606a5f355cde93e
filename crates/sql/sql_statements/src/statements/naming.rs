//! Pure: names the topics of relations.
use postgres_wire::table_oid;
use sql_catalog::catalog::objects::Objects;

/// Returns the usual name for the topic of a relation, and then that name with each number.
pub fn topic_names(
    objects: &Objects,
    schema: &str,
    relation: &str,
) -> impl Iterator<Item = String> + use<> {
    let mut name = relation.replace(|it: char| !it.is_ascii_alphanumeric() && it != '-', "_");
    if name != relation {
        // A hash keeps names apart that differ only in characters which no topic can have.
        name += &format!("-{:x}", table_oid(relation, 0));
    }
    let first = objects.prefix_of(schema) + &name;

    std::iter::once(first.clone()).chain((2..).map(move |number: u32| format!("{first}-{number}")))
}
