//! Reads and copies large objects, which logical replication does not carry.

use super::connection::{Connection, Result};

const CHUNK_BYTES: usize = 1 << 20;

/// Objects that are listed together, and written in one transaction.
const OBJECTS_PER_PAGE: usize = 256;

/// Passes the OIDs of all objects to `each`, in pages.
pub(super) fn pages(
    connection: &mut Connection,
    each: &mut dyn FnMut(&mut Connection, &[u32]) -> Result,
) -> Result {
    let query = format!(
        "SELECT oid FROM pg_largeobject_metadata WHERE oid > $1 ORDER BY oid LIMIT {OBJECTS_PER_PAGE}"
    );
    let mut after = 0_u32;
    loop {
        let rows = connection
            .client
            .query(query.as_str(), &[&after])
            .map_err(|error| connection.server.failure(&error))?;
        let oids: Vec<u32> = rows.iter().map(|row| row.get(0)).collect();
        let Some(&last) = oids.last() else { return Ok(()) };
        each(connection, &oids)?;
        after = last;
    }
}

/// Passes the chunks of an object to `each`, with their offsets.
pub(super) fn read(
    connection: &mut Connection,
    oid: u32,
    each: &mut dyn FnMut(usize, &[u8]) -> Result,
) -> Result {
    for offset in (0_usize..).step_by(CHUNK_BYTES) {
        let query = format!("SELECT lo_get('{oid}'::oid, {offset}, {CHUNK_BYTES})");
        let row = connection
            .client
            .query_one(query.as_str(), &[])
            .map_err(|error| connection.server.failure(&error))?;
        let chunk: &[u8] = row.get(0);
        each(offset, chunk)?;
        if chunk.len() < CHUNK_BYTES {
            break;
        }
    }
    Ok(())
}

/// Replaces all large objects of the target with those of the source.
pub(super) fn copy(source: &mut Connection, target: &mut Connection, with_owners: bool) -> Result {
    target.execute("SELECT count(lo_unlink(oid)) FROM pg_largeobject_metadata")?;
    pages(source, &mut |source, oids| {
        target.execute("BEGIN")?;
        for &oid in oids {
            target.execute(&format!("SELECT lo_create('{oid}'::oid)"))?;
            read(source, oid, &mut |offset, chunk| {
                let put = format!("SELECT lo_put('{oid}'::oid, {offset}, $1::bytea)");
                target
                    .client
                    .execute(put.as_str(), &[&chunk])
                    .map(drop)
                    .map_err(|error| target.server.failure(&error))
            })?;
            target.execute(&source.value(&properties(oid, with_owners))?)?;
        }
        target.execute("COMMIT")
    })
}

/// A query for the statements that set an object's comment, owner and privileges.
fn properties(oid: u32, with_owners: bool) -> String {
    format!(
        "SELECT concat_ws(';', 'COMMENT ON LARGE OBJECT {oid} IS ' || quote_literal(obj_description(oid, 'pg_largeobject')),
            CASE WHEN {with_owners} THEN 'ALTER LARGE OBJECT {oid} OWNER TO ' || lomowner::regrole END,
            (SELECT string_agg(format(CASE WHEN grantor = lomowner THEN '%2$s' ELSE 'SET ROLE %s; %s; RESET ROLE' END, grantor::regrole,
                format('GRANT %s ON LARGE OBJECT {oid} TO %s %s', privilege_type,
                    coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC'), CASE WHEN is_grantable THEN 'WITH GRANT OPTION' END)), ';')
             FROM aclexplode(lomacl) WHERE {with_owners}))
         FROM pg_largeobject_metadata WHERE oid = '{oid}'"
    )
}
