//! The sink for Elasticsearch against OpenSearch, in workers that are killed.

use super::{
    broker,
    kcat::Kcat,
    process::{self, Process},
    search_pipeline,
    session::{Session, contains, same},
};
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

const TIMEOUT: Duration = Duration::from_secs(300);

pub(super) fn run(session: &mut Session<'_>) -> Result<()> {
    let Some(home) = session.tools.opensearch() else {
        session.skip("the sink for OpenSearch", "micromamba is not installed");
        return Ok(());
    };

    let search = OpenSearch::start(&home, &session.folder("opensearch"), &session.logs()?)?;
    let broker = session.broker(&[("group.min.session.timeout.ms", "1000")])?;
    let rig = Rig {
        search: &search,
        kcat: Kcat {
            address: &broker.address,
        },
        folder: session.logs()?,
    };
    session.check(
        "a schema becomes a mapping, and a refused document a dead letter",
        || rig.maps(),
    );
    session.check(
        "the manual's pipeline keeps an index equal to a join",
        || search_pipeline::run(&search, &rig.folder),
    );
    session.check("a blocked index is an outage", || rig.waits());
    session.check(
        "an index that is restored or deleted under an idle sink is a warning",
        || rig.notices(),
    );
    session.check("upserts merge, and a data stream gets timestamps", || {
        rig.upserts()
    });
    session.check(
        "the index equals the topic after ten kills and a freeze",
        || rig.survives(),
    );
    Ok(())
}

pub(super) struct OpenSearch {
    pub(super) url: String,
    _process: Process,
}

impl OpenSearch {
    pub(super) fn start(home: &Path, folder: &Path, logs: &Path) -> Result<Self> {
        let _ = fs::remove_dir_all(folder);
        fs::create_dir_all(folder)?;
        let [http, transport] = broker::free_ports()?;

        // It refuses to run as root.
        let mut command = process::command("unshare");
        command
            .args(["--user", "--map-user=65534", "--map-group=65534"])
            .arg(home.join("libexec/opensearch/bin/opensearch"));
        command.env("OPENSEARCH_JAVA_HOME", home.join("lib/jvm"));

        // Otherwise JNA creates the home of that user, `/nonexistent`.
        command.env("XDG_CACHE_HOME", folder);
        command.env(
            "OPENSEARCH_JAVA_OPTS",
            "-Xms512m -Xmx512m -XX:TieredStopAtLevel=1",
        );
        command.args([
            "-Ediscovery.type=single-node".to_owned(),
            "-Enetwork.host=127.0.0.1".to_owned(),
            "-Ecluster.routing.allocation.disk.threshold_enabled=false".to_owned(),
            format!("-Ehttp.port={http}"),
            format!("-Etransport.port={transport}"),
            format!("-Epath.repo={}", folder.join("snapshots").display()),
            format!("-Epath.data={}", folder.display()),
        ]);

        let mut process = Process::start("OpenSearch", &mut command, &logs.join("opensearch.log"))?;
        let url = format!("http://127.0.0.1:{http}");
        let is_ready = || {
            std::thread::sleep(Duration::from_millis(500));
            ask(
                &url,
                "GET",
                "/_cluster/health?wait_for_status=yellow",
                &Value::Null,
            )
            .is_ok()
        };
        process.until("OpenSearch", TIMEOUT, |_| is_ready())?;
        Ok(Self {
            url,
            _process: process,
        })
    }

    fn ask(&self, method: &str, path: &str, body: &Value) -> Result<Value> {
        ask(&self.url, method, path, body)
    }

    /// Returns the documents of an index by their ids. An index that does not exist has none.
    pub(super) fn documents(&self, index: &str) -> BTreeMap<String, Value> {
        let _ = self.ask("POST", &format!("/{index}/_refresh"), &Value::Null);
        let found = self
            .ask("GET", &format!("/{index}/_search?size=10000"), &Value::Null)
            .unwrap_or_default();
        let hits = found["hits"]["hits"].as_array().into_iter().flatten();
        hits.map(|hit| {
            (
                hit["_id"].as_str().unwrap_or_default().to_owned(),
                hit["_source"].clone(),
            )
        })
        .collect()
    }

    /// Waits until an index has exactly these documents.
    pub(super) fn expect(&self, index: &str, expected: &Value) -> Result<()> {
        let is_equal = || {
            std::thread::sleep(Duration::from_millis(300));
            json!(self.documents(index)) == *expected
        };
        process::until("equal index", TIMEOUT, || Ok(is_equal().then_some(()))).or_else(|_| {
            same(
                index,
                &format!("{:#}", json!(self.documents(index))),
                &format!("{expected:#}"),
            )
        })
    }
}

fn ask(url: &str, method: &str, path: &str, body: &Value) -> Result<Value> {
    let mut curl = process::command("curl");
    curl.args([
        "--silent",
        "--fail-with-body",
        "--noproxy",
        "*",
        "--request",
        method,
    ])
    .arg(format!("{url}{path}"));

    if !body.is_null() {
        curl.args(["--json", &body.to_string()]);
    }
    Ok(serde_json::from_str(
        &process::capture(&mut curl, b"", TIMEOUT)?.ok()?,
    )?)
}

struct Rig<'a> {
    search: &'a OpenSearch,
    kcat: Kcat<'a>,
    folder: PathBuf,
}

impl Rig<'_> {
    fn write(&self, topic: &str, lines: &str) -> Result<()> {
        self.kcat.produce(&["-t", topic, "-K|", "-Z"], lines)
    }

    /// Starts a worker with a sink for a topic. Workers for one topic share its partitions.
    fn worker(&self, topic: &str, name: &str, more: &str) -> Result<Process> {
        let file = self.folder.join(format!("{topic}.properties"));
        let [port] = broker::free_ports()?;
        fs::write(
            &file,
            format!(
                "connector.class=ElasticsearchSinkConnector\ntopics={topic}\nconnection.url={}\ntype.name=_doc\n\
                 key.converter=org.apache.kafka.connect.storage.StringConverter\n\
                 value.converter=org.apache.kafka.connect.json.JsonConverter\nvalue.converter.schemas.enable=false\n{more}",
                self.search.url
            ),
        )?;

        let mut command = process::command(broker::binary());
        command.args(["connect", "run"]).arg(file);
        command.env("XDG_DATA_HOME", &self.folder);
        for setting in [
            &format!("bootstrap.servers={}", self.kcat.address),
            &format!("listeners=http://127.0.0.1:{port}"),
            "consumer.session.timeout.ms=3000",
            "consumer.heartbeat.interval.ms=300",
            "offset.flush.interval.ms=2000",
        ] {
            command.args(["--override", setting]);
        }

        let mut worker =
            Process::start(name, &mut command, &self.folder.join(format!("{name}.log")))?;
        worker.until("worker", TIMEOUT, |said| said.contains("is ready"))?;
        Ok(worker)
    }

    fn maps(&self) -> Result<()> {
        let schema = json!({"type": "struct", "fields": [
            {"field": "id", "type": "int64"},
            {"field": "name", "type": "string"},
            {"field": "day", "type": "int32", "name": "org.apache.kafka.connect.data.Date"},
            {"field": "price", "type": "bytes", "name": "org.apache.kafka.connect.data.Decimal", "parameters": {"scale": "2"}},
            {"field": "sizes", "type": "map", "keys": {"type": "int32"}, "values": {"type": "boolean"}},
        ]});

        let id = 9_007_199_254_740_993_i64;
        let row = json!({"schema": schema, "payload": {"id": id, "name": "a\n\"ü", "day": 20_000, "price": "BNI=", "sizes": [[1, true]]}});
        let clash = json!({"schema": null, "payload": {"id": "no number"}});
        self.write(
            "Items",
            &format!("a/\"b|{row}\nclash|{clash}\nlast|{row}\n"),
        )?;

        let more = "value.converter.schemas.enable=true\nerrors.tolerance=all\nerrors.deadletterqueue.topic.name=refused\n\
                    errors.deadletterqueue.topic.replication.factor=1\nerrors.deadletterqueue.context.headers.enable=true";
        let _worker = self.worker("Items", "maps", more)?;
        let document = json!({"id": id, "name": "a\n\"ü", "day": 1_728_000_000_000_i64, "price": 12.34, "sizes": [{"key": 1, "value": true}]});
        self.search
            .expect("items", &json!({"a/\"b": document, "last": document}))?;

        let query = json!({"query": {"bool": {"filter": [{"term": {"day": "2024-10-04"}}, {"term": {"id": id}}]}}});
        let count = self.search.ask("POST", "/items/_count", &query)?;
        ensure!(count["count"] == 2, "a search by date finds {count}");
        let letter = || {
            self.kcat
                .consume(&["-t", "refused"], "%k %h\\n")
                .ok()
                .filter(|text| !text.is_empty())
        };
        let letter = process::until("dead letter", TIMEOUT, || Ok(letter()))?;
        contains("the dead letter", &letter, "mapper_parsing_exception")
    }

    fn waits(&self) -> Result<()> {
        self.search.ask(
            "PUT",
            "/blocked",
            &json!({"settings": {"index.blocks.write": true}}),
        )?;
        self.write("blocked", "a|{\"n\":1}\n")?;

        let mut worker = self.worker(
            "blocked",
            "waits",
            "errors.tolerance=all\nbehavior.on.malformed.documents=ignore",
        )?;
        worker.until("outage in the log", TIMEOUT, |said| {
            said.contains("cluster_block_exception")
        })?;
        self.search.ask(
            "PUT",
            "/blocked/_settings",
            &json!({"index.blocks.write": false}),
        )?;
        self.search.expect("blocked", &json!({"a": {"n": 1}}))
    }

    fn notices(&self) -> Result<()> {
        let mut workers = Vec::new();
        for index in ["restored", "deleted"] {
            self.write(index, "a|{\"n\":1}\n")?;
            workers.push((index, self.worker(index, index, "")?));
            self.search.expect(index, &json!({"a": {"n": 1}}))?;
        }

        for (method, path, body) in [
            ("DELETE", "/deleted", Value::Null),
            (
                "PUT",
                "/_snapshot/backup",
                json!({"type": "fs", "settings": {"location": "backup"}}),
            ),
            (
                "PUT",
                "/_snapshot/backup/first?wait_for_completion=true",
                json!({"indices": "restored"}),
            ),
            ("POST", "/restored/_close", Value::Null),
            (
                "POST",
                "/_snapshot/backup/first/_restore?wait_for_completion=true",
                Value::Null,
            ),
        ] {
            self.search.ask(method, path, &body)?;
        }

        for (index, mut worker) in workers {
            let warning = format!("the index {index} was deleted or restored");
            worker.until("warning in the log", TIMEOUT, |said| {
                said.contains(&warning)
            })?;
        }
        Ok(())
    }

    fn upserts(&self) -> Result<()> {
        self.write("parts", "a|{\"x\":1}\na|{\"y\":2}\nb|{\"x\":1}\nb|\nc|\n")?;
        let _merging = self.worker(
            "parts",
            "upserts",
            "write.method=UPSERT\nbehavior.on.null.values=delete",
        )?;
        self.search
            .expect("parts", &json!({"a": {"x": 1, "y": 2}}))?;

        self.search.ask(
            "PUT",
            "/_index_template/logs",
            &json!({"index_patterns": ["logs-*"], "data_stream": {}}),
        )?;
        self.kcat
            .produce(&["-t", "lines", "-p", "0"], "{\"at\":5}\n")?;
        let more = "key.ignore=true\ndata.stream.type=logs\ndata.stream.dataset=app\ndata.stream.timestamp.field=no,at";
        let _appending = self.worker("lines", "stream", more)?;
        self.search.expect(
            "logs-app-lines",
            &json!({"lines+0+0": {"at": 5, "@timestamp": 5}}),
        )
    }

    fn survives(&self) -> Result<()> {
        let start = |name: String| {
            self.worker(
                "stock",
                &name,
                "behavior.on.null.values=delete\nbatch.size=20",
            )
        };

        let mut expected = serde_json::Map::new();
        let mut written = 0_u64;

        // Each round changes or deletes every key, so an old record that came last would show.
        let mut round = || {
            let mut lines = String::new();
            for number in written..written + 300 {
                let key = format!("k{}", number % 100);
                let value = (number % 7 != 0).then(|| json!({"n": number}));
                lines += &format!(
                    "{key}|{}\n",
                    value.as_ref().map(Value::to_string).unwrap_or_default()
                );
                match value {
                    Some(value) => expected.insert(key, value),
                    None => expected.remove(&key),
                };
            }

            written += 300;
            self.write("stock", &lines)
                .map(|()| Value::Object(expected.clone()))
        };
        round()?;

        let mut workers = [start("a".to_owned())?, start("b".to_owned())?];
        for kill in 0..10 {
            self.search
                .expect("stock", &round()?)
                .with_context(|| format!("before kill {kill}"))?;
            round()?;
            workers[kill % 2].kill()?;
            workers[kill % 2] = start(format!("after-{kill}"))?;
        }

        self.search.expect("stock", &round()?)?;
        round()?;
        workers[0].signal("STOP")?;
        let last = round()?;
        self.search.expect("stock", &last)?;
        workers[0].signal("CONT")?;
        std::thread::sleep(Duration::from_secs(5));
        ensure!(
            json!(self.search.documents("stock")) == last,
            "the worker that was frozen has written old records"
        );
        self.search.expect("stock", &round()?)
    }
}
