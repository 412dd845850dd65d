//! A test cluster of one or more nodes.

use super::{DEFAULT_TIMEOUTS, HOOKS, Node, Ports, TEST_TIMEOUT, eventually, wait_ready};
use tempfile::TempDir;
use trandb_client::blocking::Client;

/// How often a start is attempted. Each attempt uses new ports, in case another process has taken one.
const START_ATTEMPTS: usize = 5;

/// The nodes of a cluster, and the temporary directory that holds their files.
pub(crate) struct Cluster {
    // Dropped first, so that no node still writes to the directory when it is removed.
    pub(crate) nodes: Vec<Node>,
    extra: Vec<String>,
    environment: Vec<(&'static str, String)>,
    folder: TempDir,
}

impl Cluster {
    /// Starts nodes that are each other's seeds (a single node has none), and waits until all are ready. Each gets the `extra` arguments.
    pub(crate) fn start(nodes: usize, extra: &[&str]) -> Self {
        Self::start_with(nodes, extra, Vec::new())
    }

    /// Like [`Self::start`], with debug hooks.
    pub(crate) fn start_with_hooks(nodes: usize, extra: &[&str]) -> Self {
        Self::start_with(nodes, extra, vec![(HOOKS, "1".to_owned())])
    }

    /// Like [`Self::start`], with additional environment variables.
    pub(crate) fn start_with(nodes: usize, extra: &[&str], environment: Vec<(&'static str, String)>) -> Self {
        let extra: Vec<String> = extra.iter().map(|&argument| argument.to_owned()).collect();
        let mut last = String::new();
        for _ in 0..START_ATTEMPTS {
            let hosts = Ports::free(nodes).into_iter().map(|ports| (ports, Vec::new())).collect();
            let mut cluster = Self::spawn(hosts, extra.clone(), environment.clone());
            match wait_ready(&mut cluster.nodes) {
                Ok(()) => return cluster,
                Err(why) if why.contains("cannot listen") => last = why,
                Err(why) => panic!("{why}"),
            }
        }
        panic!("no free ports in {START_ATTEMPTS} attempts: {last}");
    }

    /// One node with the default election timeouts, which no other node joins.
    pub(crate) fn single(extra: &[&str]) -> Self {
        Self::start_with(1, extra, vec![(DEFAULT_TIMEOUTS, "1".to_owned())])
    }

    /// Nodes with debug hooks and the default election timeouts, for tests that time a failover.
    pub(crate) fn start_for_failover(nodes: usize, extra: &[&str]) -> Self {
        Self::start_with(nodes, extra, vec![(HOOKS, "1".to_owned()), (DEFAULT_TIMEOUTS, "1".to_owned())])
    }

    /// Starts one node for each entry of `hosts`, with its addresses and wrapper command, and waits until all are ready.
    pub(crate) fn start_on(hosts: Vec<(Ports, Vec<String>)>, extra: &[&str]) -> Self {
        let extra: Vec<String> = extra.iter().map(|&argument| argument.to_owned()).collect();
        let mut cluster = Self::spawn(hosts, extra, Vec::new());
        wait_ready(&mut cluster.nodes).unwrap_or_else(|why| panic!("{why}"));
        cluster
    }

    /// Starts a node in each given region, and waits until all have reported their regions. Each advertises its ports on `host`.
    pub(crate) fn start_in_regions(nodes: Vec<(Ports, &str)>, host: &str, extra: &[&str]) -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        let seeds =
            Vec::from_iter(nodes.iter().map(|(ports, _)| ports.peer.replace("127.0.0.1", host))).join(",");
        let start = |(at, (ports, region)): (usize, (Ports, &str))| {
            let own = ["--region", region, "--advertise", host, "--seeds", &seeds];
            let arguments = Vec::from_iter(own.iter().chain(extra).map(|&argument| argument.to_owned()));
            Node::start(&folder.path().join(at.to_string()), ports, &arguments)
        };
        let mut nodes = Vec::from_iter(nodes.into_iter().enumerate().map(start));
        wait_ready(&mut nodes).unwrap_or_else(|why| panic!("{why}"));
        for node in &nodes {
            eventually("the regions of all nodes", || {
                let report = node.http("GET", "/admin/placement", &[], b"").json();
                let members = report["nodes"].as_array().ok_or_else(|| report.to_string())?;
                if members.iter().all(|member| member["region"] != "") {
                    Ok(())
                } else {
                    Err(report.to_string())
                }
            });
        }
        Self { nodes, extra: Vec::new(), environment: Vec::new(), folder }
    }

    fn spawn(
        hosts: Vec<(Ports, Vec<String>)>,
        extra: Vec<String>,
        environment: Vec<(&'static str, String)>,
    ) -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        let mut arguments = extra.clone();
        if hosts.len() > 1 {
            let seeds: Vec<&str> = hosts.iter().map(|(ports, _)| ports.peer.as_str()).collect();
            arguments.extend(["--seeds".to_owned(), seeds.join(",")]);
        }
        let nodes = hosts
            .into_iter()
            .enumerate()
            .map(|(at, (ports, wrapper))| {
                let folder = folder.path().join(at.to_string());
                Node::start_by(wrapper, &folder, ports, &arguments, environment.clone())
            })
            .collect();
        Self { nodes, extra, environment, folder }
    }

    /// Creates an invitation for one node, and returns the arguments that pass its token.
    pub(crate) fn invite(&self) -> [String; 2] {
        let answer = self.nodes[0].http("POST", "/admin/invitations", &[], b"");
        assert_eq!(answer.status, 201, "{}", answer.text());
        let token = answer.json()["token"].as_str().expect("a token").to_owned();
        ["--join".to_owned(), token]
    }

    /// Invites and starts another node, with the first node as its seed, and waits until it is ready.
    pub(crate) fn join(&mut self) {
        let at = self.nodes.len();
        let mut arguments = self.extra.clone();
        arguments.extend(self.invite());
        arguments.extend(["--seeds".to_owned(), self.nodes[0].ports.peer.clone()]);
        let ports = Ports::free(1).remove(0);
        let folder = self.folder.path().join(at.to_string());
        let mut node = Node::start_by(Vec::new(), &folder, ports, &arguments, self.environment.clone());
        wait_ready(std::slice::from_mut(&mut node)).unwrap_or_else(|why| {
            // The join depends on the other nodes, so their logs are included.
            let others: Vec<String> = self.nodes.iter().map(Node::log_tail).collect();
            panic!("{why}\n{}", others.join("\n"))
        });
        self.nodes.push(node);
    }

    /// Waits until every group has this many voters, so that a test can then stop one of them.
    pub(crate) fn wait_voters(&self, voters: usize) {
        eventually("voters", || {
            let view = self.nodes[0].view();
            let all = view.partitions.iter().all(|partition| partition.voters.len() == voters);
            if all { Ok(()) } else { Err(format!("{view:?}")) }
        });
    }

    /// The native addresses of all nodes, separated by commas.
    pub(crate) fn addrs(&self) -> String {
        self.nodes.iter().map(|node| node.ports.native.as_str()).collect::<Vec<_>>().join(",")
    }

    /// A client with the addresses of all nodes.
    pub(crate) fn client(&self) -> Client {
        let builder = trandb_client::Client::builder().timeout(TEST_TIMEOUT);
        Client::connect_with(builder, self.addrs()).expect("a node answers")
    }

    /// Waits until the nodes' leader counts differ by at most one, after which rebalancing moves no more leaders.
    pub(crate) fn wait_spread(&self) {
        eventually("leaders that are spread", || {
            let view = self.nodes[0].view();
            let leads: Vec<u32> = view.nodes.iter().map(|node| node.leads).collect();
            let all = view.partitions.iter().all(|partition| partition.leader.is_some());
            let even =
                leads.iter().min().zip(leads.iter().max()).is_some_and(|(least, most)| most - least <= 1);
            if all && even { Ok(()) } else { Err(format!("{leads:?}, all: {all}")) }
        });
    }

    /// Waits until every partition has `replicas` identical replicas. Returns the total number of keys.
    pub(crate) fn wait_identical(&self, replicas: usize) -> u64 {
        eventually("identical replicas", || {
            let report = self.client().verify().map_err(|error| error.to_string())?;
            let full = report.partitions.iter().all(|part| {
                part.replicas.len() == replicas && part.replicas.iter().all(|(_, digest)| digest.is_ok())
            });
            if report.identical && full {
                Ok(report.partitions.iter().map(|part| part.keys).sum())
            } else {
                Err(format!("{report:?}"))
            }
        })
    }
}
