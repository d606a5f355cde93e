use super::{
    Action::{Describe, Replace},
    *,
};

fn column(identity: &str, name: &str, type_name: &str) -> ColumnShape {
    ColumnShape {
        identity: identity.to_owned(),
        name: name.to_owned(),
        type_name: type_name.to_owned(),
        modifier: -1,
        ..ColumnShape::default()
    }
}

fn relation(shape: &mut Shape) -> &mut Relation {
    shape.relation.get_or_insert_default()
}

fn add(shape: &mut Shape) {
    shape.columns.push(ColumnShape {
        older_rows: OlderRows::Constant("t".to_owned()),
        ..column("3", "paid", "bool")
    });
    relation(shape).attributes += 1;
}

fn rewrite(shape: &mut Shape) {
    relation(shape).file.push('1');
}

fn touch(shape: &mut Shape) {
    shape.columns[1].revision.push('1');
}

fn remove(shape: &mut Shape) {
    shape.columns.pop();
}

/// Returns what a source does, and whether a plain connector warns.
fn after(steps: &[fn(&mut Shape)]) -> (Action, bool) {
    let old = Shape {
        columns: vec![column("1", "id", "int4"), column("2", "note", "varchar")],
        key: vec![0],
        relation: Some(Relation::default()),
        ..Shape::default()
    };
    let mut new = old.clone();
    for step in steps {
        step(&mut new);
    }
    (old.classify(&new), old.effect_on_events(&new).is_some())
}

#[test]
fn only_a_migration_that_can_change_rows_needs_a_snapshot() {
    assert_eq!(after(&[add]), (Describe, true));
    assert_eq!(after(&[remove]), (Describe, true));
    assert_eq!(
        after(&[touch, |it| it.columns[1].name.push('s')]),
        (Describe, true)
    );
    assert_eq!(
        after(&[touch, |it| it.columns[1].type_name = "text".to_owned()]),
        (Describe, false)
    );
    assert_eq!(after(&[rewrite]), (Describe, false));

    assert_eq!(after(&[touch, rewrite]), (Replace, true));
    assert_eq!(after(&[add, rewrite]), (Replace, true));
    assert_eq!(after(&[remove, add]), (Replace, true));
    assert_eq!(after(&[add, remove]), (Replace, false));
    assert_eq!(after(&[|it| it.key.push(1)]), (Replace, true));
}
