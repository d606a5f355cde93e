//! Commands that are running when the broker goes away.
use crate::{
    fake::Broker,
    node::{CommandOutput, Dev, binary, finish, send, wait},
};
use client::ErrorCode;
use rustix::process::Signal;
use std::{
    io::{BufRead, BufReader, Lines, Read, Write},
    process::{Child, Stdio},
};

fn spawn(dev: &Dev, line: &str) -> Child {
    let mut command = dev.command(line);
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap()
}

type StderrLines = Lines<BufReader<std::process::ChildStderr>>;

fn errors(child: &mut Child) -> StderrLines {
    BufReader::new(child.stderr.take().unwrap()).lines()
}

#[track_caller]
fn says(said: &mut StderrLines, words: &str) {
    let line = said.next().unwrap().unwrap();
    assert!(line.contains(words), "`{words}` is not in: {line}");
}

#[test]
fn who_follows_a_topic_hears_of_an_outage_and_misses_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let dev = Dev::in_folder(folder.path());
    dev.run("topic create t").ok();
    dev.run("produce t before").ok();

    let mut child = spawn(&dev, "consume t");
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let mut said = errors(&mut child);
    assert_eq!(lines.next().unwrap().unwrap(), "before");

    let kafka = dev.kafka.clone();
    dev.kill();
    says(
        &mut said,
        &format!("no broker answers at {kafka}; trying again"),
    );

    let dev = Dev::at(kafka.rsplit(':').next().unwrap(), folder.path());
    // The next line is about the end of the outage: it is reported only once.
    says(&mut said, "a broker answers again");
    dev.run("produce t after").ok();
    assert_eq!(lines.next().unwrap().unwrap(), "after");
    send(Signal::INT, &child);
    assert_eq!(wait(&mut child).code(), Some(0));
    says(&mut said, "stopped after 2 records");
    assert!(said.next().is_none());
}

#[test]
fn a_command_with_an_end_does_not_wait_for_ever() {
    let dev = Dev::ephemeral();
    dev.run("topic create t").ok();

    // More than the client reads ahead, so that it still needs the broker when the first line is
    // read.
    let line = [vec![b'x'; 9999], b"\n".to_vec()].concat();
    dev.run_with("produce t", &line.repeat(4000)).ok();
    let limit = "-X default.api.timeout.ms=4000";
    let mut reading = spawn(&dev, &format!("consume t -e {limit}"));
    let mut counting = spawn(&dev, &format!("consume t -o end -n 9 {limit}"));
    let mut records = BufReader::new(reading.stdout.take().unwrap());
    records.read_until(b'\n', &mut Vec::new()).unwrap();

    // It has begun to wait when it gets a record.
    let mut counted = BufReader::new(counting.stdout.take().unwrap()).lines();
    let seen = std::thread::scope(|scope| {
        let seen = scope.spawn(|| counted.next().unwrap().unwrap());
        while !seen.is_finished() {
            dev.run("produce t new").ok();
        }
        seen.join().unwrap()
    });
    assert_eq!(seen, "new");
    dev.kill();
    std::io::copy(&mut records, &mut std::io::sink()).unwrap();

    for mut child in [reading, counting] {
        assert_eq!(wait(&mut child).code(), Some(3));
        let mut said = String::new();
        child
            .stderr
            .take()
            .unwrap()
            .read_to_string(&mut said)
            .unwrap();

        for words in [
            "stopped after",
            "the next offset is",
            "error: no broker answered for 4 s",
            "refused",
        ] {
            assert!(said.contains(words), "`{words}` is not in: {said}");
        }
    }
}

#[test]
fn a_partition_that_is_not_served_ends_the_command() {
    let broker = Broker {
        fetch_error: Some(ErrorCode::NOT_LEADER_OR_FOLLOWER),
        ..Broker::default()
    };
    let mut command = binary();
    command
        .args("consume t -e -X default.api.timeout.ms=3000 -b".split(' '))
        .arg(broker.batch(&["a"]).start());
    let CommandOutput { code, errors, .. } = finish(command, b"");
    assert_eq!(code, Some(7), "{errors}");
    assert!(
        errors.contains("t-0 sent no records for 3 s; its leader is broker 1"),
        "{errors}"
    );
}

#[test]
fn a_member_without_a_partition_does_not_wait_for_ever() {
    let dev = Dev::ephemeral();
    dev.run("topic create t").ok();
    dev.run("produce t a").ok();

    // The members get partitions in the order of these names.
    let mut first = spawn(&dev, "consume t -g g -X group.instance.id=a");
    let mut lines = BufReader::new(first.stdout.take().unwrap()).lines();
    assert_eq!(lines.next().unwrap().unwrap(), "a");

    let second = dev.run("consume t -g g -e -X group.instance.id=b -X default.api.timeout.ms=3000");
    assert_eq!(second.code, Some(7), "{}", second.errors);
    assert!(
        second.errors.contains("got no partition for 3 s"),
        "{}",
        second.errors
    );
    send(Signal::INT, &first);
    assert_eq!(wait(&mut first).code(), Some(0));
}

#[test]
fn an_interrupted_produce_says_what_it_waits_for() {
    let dev = Dev::ephemeral();
    dev.run("topic create t").ok();
    let mut child = spawn(
        &dev,
        "produce t -X linger.ms=60000 -X delivery.timeout.ms=90000",
    );
    let mut said = errors(&mut child);
    let mut input = child.stdin.take().unwrap();

    // More than a pipe holds twice, so the lines of the first read are in the producer before the
    // signal.
    for _ in 0..30_000 {
        input.write_all(b"line\n").unwrap();
    }

    dev.kill();
    send(Signal::INT, &child);
    says(
        &mut said,
        "waiting up to 90 s until the brokers have acknowledged all records; press Ctrl-C again",
    );
    send(Signal::INT, &child);
    assert_eq!(wait(&mut child).code(), Some(130));
}
