//! The system group's commands.

use crate::args::{named, next, numbers, optional};
use goldenscript::{ArgumentConsumer, Command, Context};
use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::Write as _;
use trandb_cluster::compression::Compression;
use trandb_cluster::keyspace::{KeyKind, KeyspaceSettings, NewKeyspace, Placement};
use trandb_cluster::partition_map::Territory;
use trandb_cluster::system::{
    Invitation, Invitee, JoinCredentials, NodeAddresses, NodeInfo, SystemCommand, SystemState, TokenDigest,
};
use trandb_cluster::table::RoutingTable;
use trandb_cluster::{ClusterId, EncodedKey, Epoch, InstanceId, KeyspaceId, NodeId, PartitionId, Timestamp};

#[test]
fn system() {
    crate::run_all::<Runner>("system");
}

#[derive(Default)]
struct Runner {
    state: SystemState,
    index: u64,
}

/// HOST or HOST/GROUP
fn addresses(host: &str) -> NodeAddresses {
    let (host, group) = host.split_once('/').unwrap_or((host, ""));
    NodeAddresses {
        group: group.to_owned(),
        level: 1,
        peer: format!("{host}/peer"),
        http: format!("{host}/http"),
        native: format!("{host}/native"),
    }
}

/// The digest that stands for a token in scripts.
fn digest(token: u8) -> TokenDigest {
    TokenDigest([token; 32])
}

/// [replicas=N] [history=MS] [directory=PREFIX->GROUP,...] [ttl=MS] [keys_max=N] [bytes_max=N]
fn settings(args: &mut ArgumentConsumer<'_>) -> Result<KeyspaceSettings, Box<dyn Error>> {
    let mut directory = BTreeMap::new();
    if let Some(places) = optional::<String>(args, "directory")? {
        for place in places.split(',') {
            let (prefix, group) = place.split_once("->").ok_or("a prefix and a group")?;
            directory.insert(prefix.to_owned(), group.to_owned());
        }
    }
    Ok(KeyspaceSettings {
        replicas: optional(args, "replicas")?,
        history_ms: optional(args, "history")?,
        directory,
        ttl_ms: optional(args, "ttl")?,
        keys_max: optional(args, "keys_max")?,
        bytes_max: optional(args, "bytes_max")?,
        ..KeyspaceSettings::default()
    })
}

impl Runner {
    fn command(&self, name: &str, args: &mut ArgumentConsumer<'_>) -> Result<SystemCommand, Box<dyn Error>> {
        Ok(match name {
            // found CLUSTER partitions=N replication=N [token=N] [ID=HOST | ID@INSTANCE=HOST]...
            "found" => {
                let cluster_id = ClusterId(next(args)?);
                let partitions = named(args, "partitions")?;
                let replication = named(args, "replication")?;
                let token = optional(args, "token")?.map(digest);
                let mut nodes = BTreeMap::new();
                while let Some((id, host)) = args.next_key() {
                    let (id, instance) = id.split_once('@').unwrap_or((id, "0"));
                    let info = NodeInfo {
                        instance: InstanceId(instance.parse()?),
                        addresses: addresses(host),
                        removed: false,
                    };
                    nodes.insert(NodeId(id.parse()?), info);
                }
                SystemCommand::Found {
                    cluster_id,
                    nodes,
                    partitions,
                    replication,
                    token,
                    version: Default::default(),
                    colocates: None,
                }
            }
            // join INSTANCE HOST [node=ID]
            "join" => SystemCommand::Join {
                instance: InstanceId(next(args)?),
                addresses: addresses(&next::<String>(args)?),
                node: NodeId(optional(args, "node")?.unwrap_or(0)),
            },
            // admit INSTANCE HOST at=TIME [token=N] [was=INSTANCE]
            "admit" => SystemCommand::Admit {
                instance: InstanceId(next(args)?),
                addresses: addresses(&next::<String>(args)?),
                shown: JoinCredentials {
                    token: optional(args, "token")?.map(digest),
                    was: optional(args, "was")?.map(InstanceId),
                },
                now_ms: named(args, "at")?,
            },
            // invite at=TIME (token=N | directory=INSTANCE) [uses=N] [until=TIME]
            "invite" => {
                let guest = match optional(args, "token")? {
                    Some(token) => Invitee::Token(digest(token)),
                    None => Invitee::Directory(InstanceId(named(args, "directory")?)),
                };
                let (uses_left, ends_ms) = (optional(args, "uses")?, optional(args, "until")?);
                SystemCommand::Invite {
                    invitation: Invitation { guest, uses_left, ends_ms },
                    now_ms: named(args, "at")?,
                }
            }
            // revoke INVITATION
            "revoke" => SystemCommand::Revoke { invitation: next(args)? },
            // place epoch=N PARTITION=NODES...
            "place" => {
                let epoch = Epoch(named(args, "epoch")?);
                let mut replicas = BTreeMap::new();
                while let Some((partition, nodes)) = args.next_key() {
                    let nodes = if nodes.is_empty() { vec![] } else { numbers(nodes)? };
                    replicas.insert(PartitionId(partition.parse()?), nodes.into_iter().map(NodeId).collect());
                }
                SystemCommand::Place { epoch, replicas }
            }
            // reserve UNTIL
            "reserve" => SystemCommand::ReserveTimestamps { until: Timestamp(next(args)?) },
            // remove ID
            "remove" => SystemCommand::Remove { node: NodeId(next(args)?) },
            // recover CLUSTER SURVIVOR [lost=PARTITIONS]
            "recover" => SystemCommand::Recover {
                cluster_id: ClusterId(next(args)?),
                survivor: NodeId(next(args)?),
                lost: match optional::<String>(args, "lost")? {
                    Some(lost) => numbers(&lost)?.into_iter().map(|id| PartitionId(id as u32)).collect(),
                    None => Default::default(),
                },
            },
            // make NAME PLACEMENT [keys=bytes] [compression=lz4] [bounds=KEY,KEY] and settings
            "make" => SystemCommand::MakeKeyspace(NewKeyspace {
                name: next(args)?,
                placement: match next::<String>(args)?.as_str() {
                    "hash" => Placement::Hash,
                    "range" => Placement::Range,
                    "directory" => Placement::Directory,
                    "prefix" => Placement::Prefix(b'/'),
                    other => return Err(format!("no placement {other}").into()),
                },
                keys: match optional::<String>(args, "keys")? {
                    Some(_) => KeyKind::Bytes,
                    None => KeyKind::Text,
                },
                compression: match optional::<String>(args, "compression")? {
                    Some(_) => Compression::Lz4,
                    None => Compression::None,
                },
                bounds: match optional::<String>(args, "bounds")? {
                    Some(bounds) => bounds.split(',').map(|bound| bound.as_bytes().to_vec().into()).collect(),
                    None => Vec::new(),
                },
                settings: settings(args)?,
            }),
            // alter NAME [replicas=N]
            "alter" => SystemCommand::AlterKeyspace { name: next(args)?, settings: settings(args)? },
            // drop NAME
            "drop" => SystemCommand::DropKeyspace { name: next(args)? },
            // forget: the keyspace that was dropped first
            "forget" => SystemCommand::ForgetKeyspace {
                keyspace: *self.state.dropped_keyspaces.first().ok_or("none is dropped")?,
            },
            _ => return Err(format!("no command {name}").into()),
        })
    }

    fn show(&self) -> Result<String, Box<dyn Error>> {
        let mut out = format!("epoch {}", self.state.epoch);
        if let Some(cluster) = self.state.cluster_id {
            write!(out, " cluster {} replication {}", cluster.0, self.state.replication)?;
        }
        writeln!(out)?;
        for (id, info) in &self.state.nodes {
            let removed = if info.removed { " removed" } else { "" };
            writeln!(out, "{id} instance {} at {}{removed}", info.instance.0, info.addresses.peer)?;
        }
        for (id, Invitation { guest, uses_left, ends_ms }) in &self.state.invitations {
            let guest = match guest {
                Invitee::Token(digest) => format!("token {}", digest.0[0]),
                Invitee::Directory(instance) => format!("directory {}", instance.0),
            };
            let uses = uses_left.map_or("any number of".to_owned(), |left| left.to_string());
            let until = ends_ms.map_or("for good".to_owned(), |end| format!("until {end}"));
            writeln!(out, "invitation {id} for {guest}, {uses} uses, {until}")?;
        }
        for (id, info) in &self.state.partitions {
            let list = |nodes: &[NodeId]| nodes.iter().map(NodeId::to_string).collect::<Vec<_>>().join(" ");
            let Territory { keyspace, start, first_key } = &info.territory;
            write!(out, "{id} from {:016x}", start.0)?;
            if let Some(keyspace) = keyspace {
                write!(out, " {:?} of {keyspace}", std::str::from_utf8(first_key)?)?;
            }
            write!(out, " on {}", list(&info.replicas))?;
            if !info.founders.is_empty() && info.founders != info.replicas {
                write!(out, " founded on {}", list(&info.founders))?;
            }
            writeln!(out)?;
        }
        Ok(out)
    }
}

impl goldenscript::Runner for Runner {
    type Command = Command;

    fn run(&mut self, command: &Command, _: &Context) -> Result<String, Box<dyn Error>> {
        let mut args = command.consume_args();
        let table = RoutingTable::from_state(&self.state);
        let output = match command.name.as_str() {
            "show" => self.show()?,
            // route KEY [keyspace=NAME]
            "route" => {
                let keyspace: Option<String> = optional(&mut args, "keyspace")?;
                let keyspace = table.keyspace(keyspace.as_deref()).unwrap_or(KeyspaceId::DEFAULT);
                let key = EncodedKey::from_parts(keyspace, next::<String>(&mut args)?.as_bytes());
                match table.map().partition_of(&key) {
                    Some(id) => format!("{id} on {:?}", table.replicas(id)),
                    None => "nowhere".to_owned(),
                }
            }
            // keyspace [NAME]
            "keyspace" => match table.keyspace(args.next_pos()) {
                Ok(id) => id.to_string(),
                Err(error) => error.to_string(),
            },
            "members" => {
                table.nodes().map(|(id, info)| format!("{id} at {}\n", info.addresses.native)).collect()
            }
            name => {
                let command = self.command(name, &mut args)?;
                self.index += 1;
                let before = self.state.clone();
                let applied = self.state.apply(self.index, command);
                let map = |state: &SystemState| {
                    let keyspaces = (state.keyspaces.clone(), state.keyspace_settings.clone());
                    let dropped = state.dropped_keyspaces.clone();
                    (state.nodes.clone(), keyspaces, dropped, state.partitions.clone())
                };
                let changed = map(&before) != map(&self.state);
                assert_eq!(
                    changed,
                    before.epoch != self.state.epoch,
                    "the epoch changes exactly when the map does"
                );
                assert!(!changed || self.state.epoch == Epoch(self.index));
                format!("{applied:?}")
            }
        };
        args.reject_next()?;
        Ok(output)
    }
}
