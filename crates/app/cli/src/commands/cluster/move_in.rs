//! `mainstem cluster move-in`: prints the next step of a move in place, or what is in its way.
use crate::{
    cluster::ClusterArguments,
    commands::roles::read_settings,
    failure::{Exit, Failure},
    output::{self, Document, OutputArguments, Section, joined, or_dash},
};
use base::NodeId;
use clap::Args;
use config::ServerConfig;
use inspect::move_in::{Software, Step, Survey, survey};
use serde::Serialize;
use std::path::{Path, PathBuf};

/// Print the next step that moves a running Apache Kafka to Mainstem, or back.
///
/// The nodes keep their folders and addresses, and clients keep running. The command changes
/// nothing: do the step, and run it again. The exit code is 1 if something is in the way.
#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem cluster move-in server.properties --voters 1,2,3 -b kafka-1:9092
  mainstem cluster move-in --back --voters 1,2,3 -o json")]
pub(crate) struct Arguments {
    /// Settings files of the nodes, to check whether Mainstem can obey them.
    #[arg(value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Comma-separated ids of the controllers that vote after the move.
    #[arg(long, value_name = "IDS", required = true, value_delimiter = ',', value_parser = clap::value_parser!(i32).range(0..))]
    voters: Vec<i32>,
    /// Move from Mainstem to Apache Kafka.
    #[arg(long)]
    back: bool,
    #[command(flatten)]
    output: OutputArguments,
    #[command(flatten)]
    cluster: ClusterArguments,
}

#[derive(Debug, Serialize)]
struct Advice {
    kafka_brokers: Vec<i32>,
    mainstem_brokers: Vec<i32>,
    voters: Vec<i32>,
    controllers: &'static str,
    obstacles: Vec<String>,
    notes: Vec<String>,
    /// `None` while there are obstacles.
    next: Option<Instruction>,
}

#[derive(Debug, Serialize)]
struct Instruction {
    step: &'static str,
    node: Option<i32>,
    /// The program that the step starts.
    software: Option<&'static str>,
    text: String,
    command: Option<String>,
}

impl Instruction {
    fn new(step: &'static str, node: Option<NodeId>, text: impl Into<String>) -> Self {
        Self {
            step,
            node: node.map(|id| id.0),
            software: None,
            text: text.into(),
            command: None,
        }
    }

    fn starting(mut self, software: Software) -> Self {
        self.software = Some(name(software));
        self
    }

    fn with_command(mut self, command: String) -> Self {
        self.command = Some(command);
        self
    }
}

impl Document for Advice {
    fn name(&self) -> String {
        self.next
            .as_ref()
            .map_or("wait", |next| next.step)
            .to_owned()
    }

    fn sections(&self) -> Vec<Section> {
        let ids = |ids: &[i32]| or_dash((!ids.is_empty()).then(|| joined(ids)));
        let mut fields = vec![
            ("Kafka brokers", ids(&self.kafka_brokers)),
            ("Mainstem brokers", ids(&self.mainstem_brokers)),
            (
                "voters",
                format!("{} ({})", ids(&self.voters), self.controllers),
            ),
        ];
        fields.extend(self.notes.iter().map(|it| ("note", it.clone())));
        fields.extend(self.obstacles.iter().map(|it| ("obstacle", it.clone())));
        if let Some(next) = &self.next {
            fields.push(("next step", next.text.clone()));
            fields.extend(next.command.clone().map(|it| ("command", it)));
        }
        vec![Section::Fields(fields)]
    }
}

pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let goal = if arguments.back {
        Software::Kafka
    } else {
        Software::Mainstem
    };
    let mut obstacles = Vec::new();
    for file in &arguments.files {
        obstacles.extend(refusal(file)?.map(|why| format!("{}: {why}", file.display())));
    }

    // This client waits longer, which it must while a controller restarts.
    let admin = arguments.cluster.connect_to_change().await?;
    if !admin
        .cluster()
        .any()
        .await?
        .has(protocol::ApiKey::DescribeQuorum)
    {
        return Err(
            Failure::new(Exit::Other, "this cluster shows no KRaft controllers")
                .next_step("copy it with `mainstem mirror --keep-offsets`"),
        );
    }
    let survey = survey(&admin, goal).await?;
    obstacles.extend(survey.obstacles.iter().map(ToString::to_string));
    obstacles.extend(unsupported_features(&survey));

    let layout = &survey.layout;
    let step = layout.next_step(
        goal,
        &arguments.voters.iter().copied().map(NodeId).collect(),
    );
    let servers = joined(&admin.cluster().config().bootstrap);
    let brokers = |software: Software| {
        let running = layout
            .brokers
            .iter()
            .filter(|(_, it)| it.software == software);
        running.map(|(id, _)| id.0).collect::<Vec<_>>()
    };
    let advice = Advice {
        kafka_brokers: brokers(Software::Kafka),
        mainstem_brokers: brokers(Software::Mainstem),
        voters: layout.voters.keys().map(|id| id.0).collect(),
        controllers: name(layout.controllers),
        notes: if step == Step::Done {
            Vec::new()
        } else {
            notes(&survey, &arguments)
        },
        next: obstacles
            .is_empty()
            .then(|| instruction(step, &survey, goal, &servers)),
        obstacles,
    };

    output::describe(arguments.output.format, &advice)?;
    match advice.next {
        Some(_) => Ok(()),
        None => Err(Failure::new(Exit::Other, "the move cannot go on now")
            .next_step("remove the obstacles, and run this again")),
    }
}

/// Returns why a server would not start with a file.
fn refusal(file: &Path) -> Result<Option<String>, Failure> {
    Ok(match ServerConfig::from_properties(read_settings(file)?) {
        Ok(config) => broker::missing_feature(&config).map(|missing| missing.what),
        Err(error) => Some(error.to_string()),
    })
}

fn unsupported_features(survey: &Survey) -> impl Iterator<Item = String> {
    survey.features.iter().filter_map(|(feature, level)| {
        let max = broker::max_feature_level(feature);
        (*level > max).then(|| format!(
            "the feature {feature} has level {level}, and Mainstem supports {max}; lower it, or \
             use `mainstem mirror --keep-offsets`"
        ))
    })
}

fn notes(survey: &Survey, arguments: &Arguments) -> Vec<String> {
    let mut notes = Vec::new();
    if arguments.back {
        let levels = survey
            .features
            .iter()
            .map(|(name, level)| format!("{name}={level}"));
        notes.push(format!(
            "your version of Kafka must support {}",
            joined(levels)
        ));
    } else if arguments.files.is_empty() {
        notes.push("name the nodes' settings files to have them checked for Java plug-ins".into());
    }

    if let count @ 1.. = survey.unreplicated_partitions {
        notes.push(format!(
            "partitions with one replica, which are offline while it restarts: {count}"
        ));
    }
    if survey.layout.voters.len() < arguments.voters.len() {
        notes.push("the quorum has fewer voters than usual; do not pause the move here".into());
    }
    notes
}

fn name(software: Software) -> &'static str {
    match software {
        Software::Kafka => "Kafka",
        Software::Mainstem => "Mainstem",
    }
}

fn instruction(step: Step, survey: &Survey, goal: Software, servers: &str) -> Instruction {
    let layout = &survey.layout;
    let tool = |name: &str, rest: &str| {
        format!("mainstem kafka-{name} --bootstrap-server {servers} {rest}")
    };

    match step {
        Step::MakeDynamic => {
            let text = "make the quorum dynamic, which needs Kafka 4.1 or later; then restart each \
                        controller that is no broker with controller.quorum.bootstrap.servers in \
                        place of controller.quorum.voters";
            Instruction::new("make-dynamic", None, text)
                .with_command(tool("features", "upgrade --feature kraft.version=1"))
        }
        Step::ListControllers(id, address) => {
            let listed = address
                .as_deref()
                .unwrap_or("all controllers, also a temporary one,");
            let text = format!(
                "restart node {id} with {listed} in controller.quorum.bootstrap.servers, and \
                 without controller.quorum.voters"
            );
            Instruction::new("list-controllers", Some(id), text)
        }
        Step::StartBridge => {
            let text = format!(
                "start a temporary {} node with a new node.id and process.roles=controller, on a \
                 folder that is formatted with --no-initial-controllers",
                name(layout.controllers)
            );
            Instruction::new("start-controller", None, text).starting(layout.controllers)
        }
        Step::AddVoter(id) => {
            let text =
                format!("let node {id} vote; FILE has its settings, and those of your login");
            Instruction::new("add-voter", Some(id), text).with_command(tool(
                "metadata-quorum",
                "--command-config FILE add-controller",
            ))
        }
        Step::RemoveVoter(id) => {
            let then = if layout.brokers.contains_key(&id) {
                ""
            } else {
                ", and then stop it"
            };
            let verb = format!(
                "remove-controller --controller-id {id} --controller-directory-id={}",
                directory(survey, id)
            );
            Instruction::new(
                "remove-voter",
                Some(id),
                format!("take the vote of node {id}{then}"),
            )
            .with_command(tool("metadata-quorum", &verb))
        }
        Step::RunBroker(id, software) => {
            let text = format!(
                "stop node {id}{}, and start {} on its folders with process.roles=broker and \
                 without a controller's listener",
                preparation(software),
                name(software)
            );
            Instruction::new("run-broker", Some(id), text).starting(software)
        }
        Step::SwitchController(id) => {
            let text = format!(
                "stop node {id}, and start {} on its folders with the same settings",
                name(goal)
            );
            Instruction::new("switch-controller", Some(id), text).starting(goal)
        }
        Step::RunController(id) => {
            let roles = if layout.brokers.contains_key(&id) {
                "broker,controller"
            } else {
                "controller"
            };
            let text = format!(
                "stop node {id} if it runs{}, and start {} on its folders with \
                 process.roles={roles} and its controller's listener",
                preparation(goal),
                name(goal)
            );
            Instruction::new("run-controller", Some(id), text).starting(goal)
        }
        Step::Done => Instruction::new("done", None, format!("none: all nodes run {}", name(goal))),
    }
}

/// What a node without a vote needs before it starts. Mainstem does this by itself.
fn preparation(software: Software) -> &'static str {
    match software {
        Software::Kafka => ", move __cluster_metadata-0 out of its log directory",
        Software::Mainstem => "",
    }
}

fn directory(survey: &Survey, id: NodeId) -> String {
    /// Stands for the directory of a voter that began in a static quorum.
    const UNKNOWN: &str = "AAAAAAAAAAAAAAAAAAAAAA";
    let voter = survey.quorum.voters.iter().find(|voter| voter.id == id);
    voter
        .and_then(|voter| voter.directory)
        .map_or_else(|| UNKNOWN.to_owned(), |id| id.to_string())
}
