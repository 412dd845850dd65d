//! The reference of cluster settings and SQL parameters.

use super::{code_list, rows, table};
use postgres::Client;
use trandb_runtime::maintenance::NOTATION;

const INTRODUCTION: &str = "# Settings

| kind | applies to | changed with |
|---|---|---|
| [cluster settings](#cluster-settings) | all nodes, at once | `trandb setting set` |
| [SQL parameters](#sql-parameters) | a session | `SET`, `ALTER ROLE` or `ALTER DATABASE` |
| node settings | one node | its configuration file; [`config/node.toml`](../../config/node.toml) is their reference |
";

const WITHOUT_EFFECT: &str = "
### Without effect

These parameters tune PostgreSQL's internals. They can be shown, and set wherever PostgreSQL allows it, but they have no effect.

";

const HEADER: [&str; 4] = ["name", "default", "values", "meaning"];

pub(super) fn page(client: &mut Client) -> String {
    let cluster_settings = trandb_cluster::settings::ALL.iter().map(|setting| {
        let error = setting.parse("?", &NOTATION).expect_err("is no value");
        let (_, values) = error.split_once("expected ").expect("names the values");
        let default = setting.format(setting.default, &NOTATION);
        [format!("`{}`", setting.name), format!("`{default}`"), values.to_owned(), setting.about.to_owned()]
    });
    let mut page = format!(
        "{INTRODUCTION}\n## Cluster settings\n{}\n## SQL parameters\n",
        table(HEADER, cluster_settings)
    );

    let (mut without_effect, effective): (Vec<_>, Vec<_>) =
        rows(client, "settings.sql").into_iter().partition(|row| row[4].starts_with("Tunes PostgreSQL"));
    for category in effective.chunk_by(|one, other| one[0] == other[0]) {
        let cells =
            |row: &Vec<String>| [code_list([&row[1]]), row[2].clone(), row[3].clone(), row[4].clone()];
        page += &format!("\n### {}\n{}", category[0][0], table(HEADER, category.iter().map(cells)));
    }

    without_effect.sort_by(|one, other| one[1].cmp(&other[1]));
    let lines: Vec<_> =
        without_effect.chunks(4).map(|chunk| code_list(chunk.iter().map(|row| &row[1]))).collect();
    format!("{page}{WITHOUT_EFFECT}{}\n", lines.join(",\n"))
}
