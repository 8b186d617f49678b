//! The id and password of a session, in memory that the C caller can read.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use zookeeper_blocking::{Client, SessionCredentials};

/// The `clientid_t` of the header.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[repr(C)]
pub(crate) struct ClientId {
    pub(crate) id: i64,
    pub(crate) password: [u8; 16],
}

/// The memory that `zoo_client_id` returns.
///
/// Programs read it at any time, also right after they have closed the handle, to continue the
/// session with a new handle. So this memory is kept for the most recently closed handles.
pub(crate) struct SharedClientId(Arc<Mutex<ClientId>>);

static CLOSED_IDS: Mutex<VecDeque<Arc<Mutex<ClientId>>>> = Mutex::new(VecDeque::new());

/// The number of closed handles whose memory is kept.
const MAX_CLOSED_IDS: usize = 64;

impl SharedClientId {
    pub(crate) fn new(id: ClientId) -> Self {
        Self(Arc::new(Mutex::new(id)))
    }

    /// Copies the client's session id and password. After the session has ended, the last copy
    /// stays.
    pub(crate) fn refresh(&self, client: &Client) {
        let Ok(current) = client.session_credentials().map(|session| ClientId::from(&session))
        else {
            return;
        };
        let mut known = self.0.lock();
        // Write only on a change, because the caller may be reading without the lock.
        if *known != current {
            *known = current;
        }
    }

    pub(crate) fn as_ptr(&self) -> *const ClientId {
        self.0.data_ptr()
    }
}

impl From<&SessionCredentials> for ClientId {
    fn from(session: &SessionCredentials) -> Self {
        let mut password = [0; 16];
        for (to, from) in password.iter_mut().zip(session.password()) {
            *to = *from;
        }
        Self { id: session.id(), password }
    }
}

impl Drop for SharedClientId {
    fn drop(&mut self) {
        let mut closed = CLOSED_IDS.lock();
        closed.push_back(self.0.clone());
        if closed.len() > MAX_CLOSED_IDS {
            closed.pop_front();
        }
    }
}
