//! AES-GCM alone, for the bytes that a client with TLS encrypts and decrypts. The CPU time of a plain
//! connection and of this is the minimum for a client with TLS.

use ring::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};

use crate::measure::measure;
use crate::nodes::Nodes;
use crate::wire::{REPLY_HEADER_LEN, STAT_LEN};
use crate::{Job, NoSuchCall, Result};

pub fn run(job: &Job) -> Result<()> {
    if !["sync-get", "pipe-get"].contains(&job.work.as_str()) {
        return Err(NoSuchCall.into());
    }
    let key = UnboundKey::new(&AES_256_GCM, &[7; 32]).map_err(|_| "no key")?;
    let key = LessSafeKey::new(key);
    // Lengths, xid, opcode, path and the flag for a watch; lengths, header, data and stat.
    let request = 4 + 8 + 4 + Nodes::new(job.size).random().len() + 1;
    let reply = 4 + REPLY_HEADER_LEN + 4 + job.size + STAT_LEN;
    // Replies are encrypted too, since decrypting takes as long but needs a new text each time.
    let texts = [vec![0; request * job.n], vec![0; reply * job.n]];
    let figures = measure(1, job.length, |tally| {
        let mut texts = texts.clone();
        loop {
            for record in texts.iter_mut().flat_map(|text| text.chunks_mut(RECORD)) {
                let nonce = Nonce::assume_unique_for_key([0; 12]);
                let _tag = key
                    .seal_in_place_separate_tag(nonce, Aad::from([0; 13]), record)
                    .map_err(|_| "not encrypted")?;
            }
            if !tally.did(job.n as u64) {
                return Ok(());
            }
        }
    })?;
    crate::cue::say(&figures)?;
    crate::cue::wait_end()
}

/// The most data in a record of TLS.
const RECORD: usize = 16 * 1024;
