//! A column that the settings exclude or mask reaches no event.

use super::{Capture, Which, all_tables, database, line, lines, on_each_server, settings};
use connect::record::SourceOffsets;

const PEOPLE: &str = "CREATE TABLE p (id varchar(9) PRIMARY KEY, ssn varchar(20), card bigint); \
     INSERT INTO p VALUES ('a', 'secret', 4111)";

async fn a_rule_that_hides_nothing_stops_the_task(which: Which) {
    let database = database(which).await;
    database.run(PEOPLE).await;
    for (rule, reason) in [
        (("column.exclude.list", "p.ssn"), "matches no column"),
        (("column.mask.with.4.chars", "NS.p.sn"), "matches no column"),
        (("column.mask.with.4.chars", "NS.p.id"), "in the key"),
        (("column.exclude.list", "NS.p.id"), "in the key"),
        (("column.mask.with.4.chars", "NS.p.card"), "is no text"),
    ] {
        let settings = settings(&database, &[rule]);
        let mut capture = Capture::start(&settings, &SourceOffsets::new()).await;
        let error = capture.failure().await;
        assert!(error.to_string().contains(reason), "{rule:?}: {error}");
        assert!(capture.ahead.is_empty(), "{:?}", lines(&capture.ahead));
    }
}
on_each_server!(a_rule_that_hides_nothing_stops_the_task);

async fn a_renamed_column_stays_hidden(which: Which) {
    let database = database(which).await;
    database.run(PEOPLE).await;
    let old = settings(&database, &[("column.exclude.list", "NS.p.ssn")]);
    let mut capture = Capture::new(&old).await;
    capture.until_line("p r a,4111").await;

    database.run("ALTER TABLE p RENAME COLUMN ssn TO tax").await;
    database
        .run("INSERT INTO p VALUES ('b', 'secret', 1)")
        .await;
    let error = capture.failure().await;
    assert!(error.to_string().contains("(ssn|tax)"), "{error}");

    capture = Capture::start(&old, &capture.offsets).await;
    let error = capture.failure().await;
    assert!(error.to_string().contains("matches no column"), "{error}");

    let both = settings(&database, &[("column.exclude.list", "NS.p.(ssn|tax)")]);
    capture = Capture::start(&both, &capture.offsets).await;
    assert_eq!(capture.until_line("p c b,1").await, ["p c b,1"]);
}
on_each_server!(a_renamed_column_stays_hidden);

async fn a_rule_may_match_nothing_if_that_is_written(which: Which) {
    let database = database(which).await;
    database.run(PEOPLE).await;
    let rules = [
        ("column.exclude.list", "NS.p.ssn,NS.p.password"),
        ("errors.missing.hidden.fields", "ignore"),
    ];
    let mut capture = Capture::new(&settings(&database, &rules)).await;
    capture.until_line("p r a,4111").await;
}
on_each_server!(a_rule_may_match_nothing_if_that_is_written);

async fn a_rename_between_two_tasks_is_noticed_although_the_rule_still_matches(which: Which) {
    let database = database(which).await;
    database.run(PEOPLE).await;
    database
        .run("CREATE TABLE o (id int PRIMARY KEY, ssn varchar(20))")
        .await;
    let old = settings(&database, &[("column.exclude.list", ".*.ssn")]);
    let mut capture = Capture::new(&old).await;
    capture.until_line("p r a,4111").await;
    database.run("INSERT INTO o VALUES (1, 'secret')").await;
    capture.until_line("o c 1").await;
    let offsets = capture.offsets.clone();
    drop(capture);

    database.run("ALTER TABLE p RENAME COLUMN ssn TO tax").await;
    database
        .run("INSERT INTO p VALUES ('b', 'secret', 1)")
        .await;
    let mut edited = old.clone();
    edited.insert("column.propagate.source.type".to_owned(), ".*".to_owned());
    for settings in [&old, &edited] {
        let error = Capture::start(settings, &offsets).await.failure().await;
        assert!(
            error.to_string().contains("lost a hidden column"),
            "{error}"
        );
    }

    let both = settings(&database, &[("column.exclude.list", ".*.(ssn|tax)")]);
    let mut capture = Capture::start(&both, &offsets).await;
    capture.until_line("p c b,1").await;
}
on_each_server!(a_rename_between_two_tasks_is_noticed_although_the_rule_still_matches);

/// The rule still matches after these migrations, and the table has as many hidden columns.
async fn a_secret_stays_hidden_if_another_column_takes_its_name(which: Which) {
    const RENAME: &str = "ALTER TABLE p RENAME COLUMN ssn TO tax; ALTER TABLE p ADD ssn varchar(20); \
         UPDATE p SET card = 1";
    for is_running in [true, false] {
        let database = database(which).await;
        database.run(PEOPLE).await;
        let old = settings(&database, &[("column.exclude.list", "NS.p.ssn")]);
        let mut capture = Capture::new(&old).await;
        capture.until_line("p r a,4111").await;

        // A new column is no rename.
        database
            .run("ALTER TABLE p ADD note varchar(9) DEFAULT 'n'; UPDATE p SET card = 2")
            .await;
        capture.until(|it| line(it).starts_with("p u")).await;

        if is_running {
            database.run(RENAME).await;
        } else {
            let offsets = std::mem::take(&mut capture.offsets);
            drop(capture);
            database.run(RENAME).await;
            capture = Capture::start(&old, &offsets).await;
        }
        let error = capture.failure().await;
        assert!(error.to_string().contains("hide both"), "{error}");
        assert!(!format!("{:?}", capture.ahead).contains("secret"));

        let both = settings(&database, &[("column.exclude.list", "NS.p.(ssn|tax)")]);
        capture = Capture::start(&both, &capture.offsets).await;
        let records = capture.until(|it| line(it).ends_with("a,1,n")).await;
        assert!(!format!("{records:?}").contains("secret"));
    }
}
on_each_server!(a_secret_stays_hidden_if_another_column_takes_its_name);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn an_inherited_secret_stays_hidden() {
    const HEIR: &str = "CREATE TABLE heir (PRIMARY KEY (id)) INHERITS (p); \
         INSERT INTO heir VALUES ('b', 'secret', 1)";
    for is_running in [true, false] {
        let database = database(Which::Postgres).await;
        database.run(PEOPLE).await;
        let excluding = |columns: &str| {
            let rule = ("column.exclude.list", columns);
            settings(&database, &[rule, all_tables(Which::Postgres)[0]])
        };

        let of_parent = excluding("NS.p.ssn");
        let mut capture = if is_running {
            let mut capture = Capture::new(&of_parent).await;
            capture.until_line("p r a,4111").await;
            database.run(HEIR).await;
            capture
        } else {
            database.run(HEIR).await;
            Capture::start(&of_parent, &SourceOffsets::new()).await
        };
        let error = capture.failure().await;
        assert!(error.to_string().contains("`public.heir.ssn`"), "{error}");
        assert!(!format!("{:?}", capture.ahead).contains("secret"));

        let offsets = std::mem::take(&mut capture.offsets);
        drop(capture);
        let mut capture = Capture::start(&excluding("NS.(p|heir).ssn"), &offsets).await;
        let records = capture.until(|it| line(it).ends_with(" b,1")).await;
        assert!(!format!("{records:?}").contains("secret"));
    }
}
