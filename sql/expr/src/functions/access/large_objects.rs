//! Computes the columns of `pg_largeobject_metadata` from the stored owner, roles and privileges.

use super::shown_acl;
use crate::functions::{Function, lax, local, stable};
use trandb_sql_catalog::large_objects::{decode_access, with_current_roles};
use trandb_sql_types::data_types::Type::{Aclitem, Array, Int4, Oid, Regrole};
use trandb_sql_types::value::Value;

pub static LARGE_OBJECT_OWNER: Function =
    local(stable(lax("lomowner", &[Regrole], Oid, |args, environment| {
        Ok(Value::Int(with_current_roles(decode_access(args), &environment.directory()).owner.into()))
    })));

pub static LARGE_OBJECT_ACL: Function = local(stable(lax(
    "lomacl",
    &[Regrole, Array(&Regrole), Array(&Int4)],
    Array(&Aclitem),
    |args, environment| {
        let access = with_current_roles(decode_access(args), &environment.directory());
        Ok(shown_acl(access.acl.as_ref(), environment))
    },
)));
