//! `mainstem connect`, with files as people have them.
use crate::node::{Dev, binary, finish};
use std::{fs, path::Path};
use testkit::eventually;

impl Dev {
    /// Runs a command of `connect` against the worker beside this broker.
    fn connect(&self, line: &str) -> crate::node::CommandOutput {
        let mut command = binary();
        command
            .arg("connect")
            .args(line.split(' '))
            .args(["--url", &self.connect]);
        finish(command, b"")
    }
}

fn write(path: &Path, text: &str) -> String {
    fs::write(path, text).unwrap();
    path.display().to_string()
}

#[test]
fn a_file_goes_through_a_topic_into_another_file() {
    let folder = tempfile::tempdir().unwrap();
    let at = |name: &str| folder.path().join(name);
    let from = write(&at("in.txt"), "one\r\ntwo\r\nthree");
    let to = at("out.txt");
    let source = format!(
        r#"{{"name":"in","config":{{"connector.class":"FileStreamSource","file":"{from}","topic":"lines","last.line.delay.ms":10}}}}"#
    );
    let source = write(&at("in.json"), &source);
    let sink = format!(
        "name=out\nconnector.class=FileStreamSink\ntopics=lines\nfile={}\n",
        to.display()
    );
    let sink = write(&at("out.properties"), &sink);

    let dev = Dev::ephemeral();
    assert_eq!(
        dev.connect(&format!("validate {source} {sink}")).text(),
        "in is valid\nout is valid\n"
    );
    let preview = dev
        .connect(&format!("preview {source} -n 2 -o name"))
        .text();
    assert!(
        preview.contains("one") && preview.contains("two"),
        "{preview}"
    );
    assert_eq!(
        dev.connect(&format!("create {source} {sink}")).text(),
        "created in\ncreated out\n"
    );
    eventually("all lines", || {
        (fs::read_to_string(&to).unwrap_or_default() == "one\ntwo\nthree\n").then_some(())
    });
    eventually("both run", || {
        let list = dev.connect("list").text();
        (list.matches("RUNNING").count() == 2 && list.matches("1/1").count() == 2).then_some(())
    });
    assert_eq!(dev.connect("stop in").text(), "stopped in\n");
    eventually("the position", || {
        dev.connect("offsets in -o json")
            .text()
            .contains(r#""position": 15"#)
            .then_some(())
    });
    assert_eq!(
        dev.connect("offsets in --reset").text(),
        "reset the offsets of in\n"
    );
    assert_eq!(dev.connect("resume in").text(), "resumed in\n");
    let again = "one\ntwo\nthree\n".repeat(2);
    eventually("all lines again", || {
        (fs::read_to_string(&to).unwrap() == again).then_some(())
    });
    assert_eq!(
        dev.connect("delete in out").text(),
        "deleted in\ndeleted out\n"
    );
    dev.connect("status in").failed(5, &["in"]);
}

#[test]
fn mistakes_are_named() {
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::ephemeral();
    for (text, expected) in [
        (
            "connector.class=FileStreamSorce",
            "did you mean FileStreamSource?",
        ),
        (
            "connector.class=FileStreamSource\ntopc=lines",
            "did you mean topic?",
        ),
        (
            "connector.class=FileStreamSource\ntopic=lines\ntasks.max=many",
            "Not a number of type INT",
        ),
    ] {
        let file = write(&folder.path().join("a.properties"), text);
        let ran = dev.connect(&format!("validate {file}"));
        assert!(
            ran.code == Some(2) && ran.errors.contains(expected),
            "{}",
            ran.errors
        );
    }
}

#[test]
fn kafkas_script_works_by_name() {
    let folder = tempfile::tempdir().unwrap();
    let at = |name: &str| folder.path().join(name);
    let dev = Dev::ephemeral();
    let worker = format!(
        "bootstrap.servers={}\nkey.converter=org.apache.kafka.connect.storage.StringConverter\nvalue.converter=org.apache.kafka.connect.storage.StringConverter\noffset.storage.file.filename={}\noffset.flush.interval.ms=100\nlisteners=http://127.0.0.1:0\nplugin.path=/usr/share/java\n",
        dev.kafka,
        at("connect.offsets").display(),
    );
    let worker = write(&at("worker.properties"), &worker);
    let from = write(&at("in.txt"), "a\nb\n");
    let source = format!(
        "name=in\nconnector.class=org.apache.kafka.connect.file.FileStreamSourceConnector\ntasks.max=1\nfile={from}\ntopic=lines\n"
    );
    let source = write(&at("source.properties"), &source);
    let mut command = binary();
    command.args(["connect-standalone.sh", &worker, &source]);

    let mut standalone = command.spawn().unwrap();
    let seen = || (dev.run("consume lines -e").out == b"a\nb\n").then_some(());
    eventually("both lines", seen);
    let is_kept = || {
        fs::read(at("connect.offsets"))
            .ok()
            .filter(|bytes| !bytes.is_empty())
            .map(drop)
    };
    eventually("the position", is_kept);
    standalone.kill().unwrap();
    standalone.wait().unwrap();
}

#[test]
fn a_worker_without_files_keeps_its_offsets_and_the_connectors_of_its_api() {
    let folder = tempfile::tempdir().unwrap();
    let at = |name: &str| folder.path().join(name);
    let dev = Dev::ephemeral();
    let url = format!("http://127.0.0.1:{}", testkit::free_port());
    let [kept, dropped, created] = ["kept", "dropped", "created"].map(|name| {
        let input = write(&at(&format!("{name}.txt")), "one\n");
        let source = format!(
            "name={name}\nconnector.class=FileStreamSource\nfile={input}\ntopic={name}\nvalue.converter=StringConverter\n"
        );
        write(&at(&format!("{name}.properties")), &source)
    });

    let start = |files: &[&String]| {
        let mut command = binary();
        command
            .args(["connect", "run"])
            .args(files)
            .arg(format!("--override=bootstrap.servers={}", dev.kafka))
            .arg(format!("--override=listeners={url}"))
            .arg("--override=offset.flush.interval.ms=100")
            .env("XDG_DATA_HOME", folder.path());
        command.spawn().unwrap()
    };
    let request = |words: &[&str]| {
        let mut command = binary();
        command.arg("connect").args(words).args(["--url", &url]);
        String::from_utf8(finish(command, b"").out).unwrap()
    };

    let mut worker = start(&[&kept, &dropped]);
    eventually("the offset is committed", || {
        request(&["offsets", "kept"])
            .contains("position")
            .then_some(())
    });
    assert_eq!(request(&["create", &created]), "created created\n");
    worker.kill().unwrap();
    worker.wait().unwrap();

    write(&at("kept.txt"), "one\ntwo\n");
    let mut worker = start(&[&kept]);
    let lines = eventually("the second line is sent", || {
        Some(dev.run("consume kept -e").out).filter(|out| out.ends_with(b"two\n"))
    });
    let listed = request(&["list"]);
    worker.kill().unwrap();
    worker.wait().unwrap();

    assert_eq!(lines, b"one\ntwo\n");
    assert!(
        listed.contains("created") && !listed.contains("dropped"),
        "{listed}"
    );
}

#[test]
fn kafkas_script_for_groups_works_by_name() {
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::ephemeral();
    let port = testkit::free_port();
    let alone = format!(
        "bootstrap.servers={}\nlisteners=http://127.0.0.1:{port}\n",
        dev.kafka
    );
    let group = format!(
        "{alone}group.id=workers\nconfig.storage.topic=configs\nconfig.storage.replication.factor=1\noffset.storage.topic=offsets\noffset.storage.replication.factor=1\nstatus.storage.topic=statuses\nstatus.storage.replication.factor=1\n"
    );
    let alone = write(&folder.path().join("alone.properties"), &alone);
    let group = write(&folder.path().join("group.properties"), &group);
    let mut command = binary();
    command.args(["connect-distributed.sh", &alone]);
    finish(command, b"").failed(2, &["group.id"]);

    let mut command = binary();
    command.args(["connect-distributed.sh", &group]);
    let mut worker = command.spawn().unwrap();
    let url = format!("http://127.0.0.1:{port}");
    eventually("a worker that answers", || {
        let mut command = binary();
        command.args(["connect", "list", "--url", &url]);
        (finish(command, b"").code == Some(0)).then_some(())
    });
    worker.kill().unwrap();
    worker.wait().unwrap();
}

#[test]
fn a_dead_letter_queue_is_replayed_once() {
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::ephemeral();
    dev.run_with("produce lines", b"no JSON\n").ok();
    let out = folder.path().join("out.txt");
    let sink = format!(
        "name=out\nconnector.class=FileStreamSink\ntopics=lines\nfile={}\nvalue.converter=JsonConverter\nerrors.tolerance=all\nerrors.deadletterqueue.topic.name=letters\nerrors.deadletterqueue.context.headers.enable=true\n",
        out.display()
    );
    let sink = write(&folder.path().join("out.properties"), &sink);
    assert_eq!(
        dev.connect(&format!("create {sink}")).text(),
        "created out\n"
    );

    let replay = |more: &str| dev.run(format!("connect dlq replay letters {more}").trim_end());
    eventually("the letter", || {
        (replay("--dry-run").out == b"would send 1 of letters to lines\n").then_some(())
    });
    replay("--to letters").failed(2, &["letters", "--to"]);
    dev.run("topic create fixed").ok();
    assert_eq!(replay("--to fixed").text(), "sent 1 of letters to fixed\n");
    assert_eq!(replay("--to fixed").text(), "letters has no new records\n");
    assert_eq!(dev.run("consume fixed -e").text(), "no JSON\n");

    // The connector refuses it again, so a letter more comes.
    assert_eq!(replay("--again").text(), "sent 1 of letters to lines\n");
    eventually("the next letter", || {
        (replay("--dry-run").out == b"would send 1 of letters to lines\n").then_some(())
    });
}

#[test]
fn the_dead_letters_of_a_source_do_not_expire_unnoticed() {
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::ephemeral();
    let input = folder.path().join("in.txt");
    fs::write(&input, b"\xff no text\n").unwrap();
    dev.run("topic create old-letters").ok();

    for name in ["new", "old"] {
        let source = format!(
            "name={name}\nconnector.class=FileStreamSource\ntopic=lines\nfile={}\nerrors.tolerance=all\nerrors.deadletterqueue.topic.name={name}-letters\n",
            input.display()
        );
        let source = write(&folder.path().join("source.properties"), &source);
        dev.connect(&format!("create {source}")).ok();
    }

    eventually("the new queue has no limit", || {
        let described = dev.run("config describe topic new-letters");
        let text = String::from_utf8(described.out).unwrap();
        (text.contains("retention.ms") && text.contains("-1")).then_some(())
    });
    eventually("doctor names the old queue", || {
        let report = String::from_utf8(dev.run("doctor -o json").out).unwrap();
        report.contains("old-letters deletes records").then_some(())
    });
}

/// What would go unnoticed otherwise.
#[test]
fn the_log_names_what_is_wrong() {
    let folder = tempfile::tempdir().unwrap();
    let at = |name: &str| folder.path().join(name);
    let dev = Dev::ephemeral();
    dev.run_with("produce texts", b"no JSON\n").ok();

    let port = testkit::free_port();
    let worker = format!(
        "bootstrap.servers={}\nlisteners=http://127.0.0.1:{port}\nvalue.converter=JsonConverter\nvalue.converter.shcemas.cache.size=10\n",
        dev.kafka
    );
    let missing = at("missing.txt").display().to_string();
    let nowhere = at("no/folder/a.db").display().to_string();
    let out = at("out.txt").display().to_string();
    let cut = at("cut.properties").display().to_string();
    let mut files = vec![write(&at("worker.properties"), &worker)];

    for (name, text) in [
        ("waits", format!("connector.class=FileStreamSource\ntopic=lines\nfile={missing}")),
        ("fails", format!("connector.class=JdbcSource\nmode=bulk\ntopic.prefix=a\nconnection.url=jdbc:sqlite:{nowhere}")),
        ("reads", format!("connector.class=FileStreamSink\ntopics=texts\nfile={out}")),
        (
            "cut",
            "connector.class=Datagen\nkafka.topic=users\nquickstart=users\ntransforms=cut\ntransforms.cut.type=ReplaceField$Value\ntransforms.cut.exclude=userdi"
                .to_owned(),
        ),
    ] {
        files.push(write(&at(&format!("{name}.properties")), &format!("name={name}\n{text}\n")));
    }

    let log = at("log");
    let mut command = binary();
    command
        .args(["connect", "run"])
        .args(&files)
        .env("XDG_DATA_HOME", folder.path())
        .env("NO_COLOR", "1");
    command.stderr(fs::File::create(&log).unwrap());

    let mut running = command.spawn().unwrap();
    for expected in [
        "did you mean `schemas.cache.size`?",
        "there is no such file; its lines are sent when it is there",
        "the connector has failed connector=\"fails\"",
        "the record at offset 0 of texts-0",
        "transforms.cut.exclude: the first record has no field userdi; did you mean userid?",
    ] {
        eventually(expected, || {
            fs::read_to_string(&log)
                .unwrap()
                .contains(expected)
                .then_some(())
        });
    }

    let url = format!("http://127.0.0.1:{port}");
    let run = |words: &[&str]| {
        let mut command = binary();
        command.arg("connect").args(words).args(["--url", &url]);
        finish(command, b"")
    };
    let status = run(&["status", "reads"]).text();
    assert!(
        status.contains("offset 0 of texts-0: ") && status.contains("JSON"),
        "{status}"
    );

    let validated = run(&["validate", &cut]);
    assert!(
        validated.code == Some(2) && validated.errors.contains("did you mean userid?"),
        "{}",
        validated.errors
    );

    let preview = run(&["preview", &cut, "-n", "1"]);
    assert!(
        preview.code != Some(0) && preview.errors.contains("did you mean userid?"),
        "{}",
        preview.errors
    );
    running.kill().unwrap();
    running.wait().unwrap();
}

#[test]
fn dev_keeps_connectors_with_their_states_and_offsets() {
    let files = tempfile::tempdir().unwrap();
    let data = tempfile::tempdir().unwrap();
    let at = |name: &str| files.path().join(name);
    let lines = write(&at("in.txt"), "one\n");
    let mut dev = Dev::in_folder(data.path());
    for name in ["runs", "paused", "stopped", "deleted"] {
        let source = format!(
            "name={name}\nconnector.class=FileStreamSource\nfile={lines}\ntopic={name}\nvalue.converter=StringConverter\n"
        );
        dev.connect(&format!(
            "create {}",
            write(&at("source.properties"), &source)
        ))
        .ok();
    }

    for line in ["pause paused", "stop stopped", "delete deleted"] {
        dev.connect(line).ok();
    }
    let mut text = "one\n".to_owned();
    for is_killed in [true, false] {
        let position = format!(r#""position": {}"#, text.len());
        eventually("the offset is committed", || {
            dev.connect("offsets runs -o json")
                .text()
                .contains(&position)
                .then_some(())
        });
        if is_killed {
            dev.kill();
        } else {
            assert_eq!(dev.stop(rustix::process::Signal::TERM), Some(0));
        }

        text += "more\n";
        write(&at("in.txt"), &text);
        dev = Dev::in_folder(data.path());
        assert_eq!(
            dev.connect("list -o name").text(),
            "paused\nruns\nstopped\n"
        );
        assert!(dev.connect("status paused").text().contains("PAUSED"));
        assert!(dev.connect("status stopped").text().contains("STOPPED"));
        eventually("the source goes on", || {
            (dev.run("consume runs -e").text() == text).then_some(())
        });
    }
}
