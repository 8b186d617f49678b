//! How the entries of a walk are stored in a spool. Only the process that writes them reads them.

use zookeeper_blocking::{Acl, Permissions};

use crate::failure::Failure;
use crate::transfer::record::{Entry, Origin, Record};
use crate::transfer::spool::{Items, Spool};

/// The first byte of an entry in the spool.
const NODE: u8 = 0;
const EPHEMERAL: u8 = 1;
const UNREADABLE: u8 = 2;

pub(super) fn store(spool: &mut Spool, entry: &Entry) -> Result<(), Failure> {
    spool.push(entry.path())?;
    match entry {
        Entry::Ephemeral(_) | Entry::Foreign(_) => spool.push([EPHEMERAL, 0, 0, 0]),
        Entry::Unreadable(_, failure) => {
            spool.push([UNREADABLE, failure.exit_code(), 0, 0])?;
            spool.push(failure.cause().unwrap_or_default())
        }
        Entry::Node(record) => {
            let has_default_acl = record.acl == [Acl::open()];
            let flags = [record.has_children, record.data.is_some(), has_default_acl].map(u8::from);
            spool.push([NODE, flags[0], flags[1], flags[2]])?;
            spool.push(record.counter.to_le_bytes())?;
            spool.push(record.bytes())?;
            if has_default_acl {
                return Ok(());
            }
            spool.push((record.acl.len() as u64).to_le_bytes())?;
            for Acl { scheme, id, permissions } in &record.acl {
                spool.push(scheme)?;
                spool.push(id)?;
                spool.push(permissions.bits().to_le_bytes())?;
            }
            Ok(())
        }
    }
}

pub(super) fn load(items: &mut Items, has_acls: bool) -> Result<Entry, Failure> {
    let path = items.text()?;
    let [has_children, has_data, has_default_acl] = match items.array::<4>()? {
        [NODE, flags @ ..] => flags.map(|flag| flag != 0),
        [UNREADABLE, code, ..] => {
            return Ok(Entry::Unreadable(path, Failure::Refused { code, why: items.text()? }));
        }
        _ => return Ok(Entry::Ephemeral(path)),
    };
    let mut record = Record { has_children, ..Record::new(path) };
    record.counter = u32::from_le_bytes(items.array()?);
    record.data = has_data.then_some(items.bytes()?);
    record.data_origin = Origin::Stated;
    record.acl_origin = if has_acls { Origin::Stated } else { Origin::Unknown };
    if !has_default_acl {
        record.acl.clear();
        for _ in 0..u64::from_le_bytes(items.array()?) {
            let scheme = items.text()?;
            let id = items.text()?;
            let permissions = Permissions::from_bits(i32::from_le_bytes(items.array()?));
            record.acl.push(Acl { scheme, id, permissions });
        }
    }
    Ok(Entry::Node(record))
}
