//! The system tables that list objects, and how each names its objects.

/// The parts of an object's name. The texts are column names.
#[derive(Clone, Copy)]
pub(super) enum Naming {
    /// A name without a schema.
    Global(&'static str),
    /// A name and a schema.
    InSchema(&'static str, &'static str),
    /// A name, a schema and an access method.
    OfMethod(&'static str, &'static str, &'static str),
    /// A name and a relation.
    OnRelation(&'static str, &'static str),
    Relation,
    Type,
    Routine,
    Operator,
    Cast,
    Constraint,
    ColumnDefault,
    DefaultAcl,
    PublishedRelation,
    PublishedSchema,
}

pub(super) struct ObjectClass {
    pub(super) table: &'static str,
    /// The type of its objects, unless they have more specific ones.
    pub(super) kind: &'static str,
    pub(super) naming: Naming,
}

impl ObjectClass {
    /// The relation in which every role can find its objects.
    pub(super) fn listing(&self) -> &'static str {
        if self.table == "pg_authid" { "pg_roles" } else { self.table }
    }
}

const fn class(table: &'static str, kind: &'static str, naming: Naming) -> ObjectClass {
    ObjectClass { table, kind, naming }
}

pub(super) const CLASSES: &[ObjectClass] = &[
    class("pg_am", "access method", Naming::Global("amname")),
    class("pg_attrdef", "default value", Naming::ColumnDefault),
    class("pg_authid", "role", Naming::Global("rolname")),
    class("pg_cast", "cast", Naming::Cast),
    class("pg_class", "relation", Naming::Relation),
    class("pg_collation", "collation", Naming::InSchema("collname", "collnamespace")),
    class("pg_constraint", "constraint", Naming::Constraint),
    class("pg_conversion", "conversion", Naming::InSchema("conname", "connamespace")),
    class("pg_database", "database", Naming::Global("datname")),
    class("pg_default_acl", "default acl", Naming::DefaultAcl),
    class("pg_event_trigger", "event trigger", Naming::Global("evtname")),
    class("pg_extension", "extension", Naming::Global("extname")),
    class("pg_foreign_data_wrapper", "foreign-data wrapper", Naming::Global("fdwname")),
    class("pg_foreign_server", "server", Naming::Global("srvname")),
    class("pg_language", "language", Naming::Global("lanname")),
    class("pg_namespace", "schema", Naming::Global("nspname")),
    class("pg_opclass", "operator class", Naming::OfMethod("opcname", "opcnamespace", "opcmethod")),
    class("pg_operator", "operator", Naming::Operator),
    class("pg_opfamily", "operator family", Naming::OfMethod("opfname", "opfnamespace", "opfmethod")),
    class("pg_parameter_acl", "parameter ACL", Naming::Global("parname")),
    class("pg_policy", "policy", Naming::OnRelation("polname", "polrelid")),
    class("pg_proc", "routine", Naming::Routine),
    class("pg_publication", "publication", Naming::Global("pubname")),
    class("pg_publication_namespace", "publication namespace", Naming::PublishedSchema),
    class("pg_publication_rel", "publication relation", Naming::PublishedRelation),
    class("pg_rewrite", "rule", Naming::OnRelation("rulename", "ev_class")),
    class("pg_statistic_ext", "statistics object", Naming::InSchema("stxname", "stxnamespace")),
    class("pg_subscription", "subscription", Naming::Global("subname")),
    class("pg_tablespace", "tablespace", Naming::Global("spcname")),
    class("pg_trigger", "trigger", Naming::OnRelation("tgname", "tgrelid")),
    class("pg_ts_config", "text search configuration", Naming::InSchema("cfgname", "cfgnamespace")),
    class("pg_ts_dict", "text search dictionary", Naming::InSchema("dictname", "dictnamespace")),
    class("pg_ts_parser", "text search parser", Naming::InSchema("prsname", "prsnamespace")),
    class("pg_ts_template", "text search template", Naming::InSchema("tmplname", "tmplnamespace")),
    class("pg_type", "type", Naming::Type),
];
