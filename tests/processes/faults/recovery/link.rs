//! A TCP relay that a test can break.

use std::io;
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};

/// The host that nodes advertise. Their relays listen there, at the nodes' own ports.
pub(super) const RELAY_HOST: &str = "127.0.0.2";

/// The address of the relay in front of a node's address.
pub(super) fn relayed(addr: &str) -> String {
    addr.replace("127.0.0.1", RELAY_HOST)
}

#[derive(Default)]
struct State {
    is_broken: bool,
    is_closed: bool,
    connections: Vec<std::sync::Weak<TcpStream>>,
}

pub(super) struct Link {
    addr: String,
    state: Arc<Mutex<State>>,
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().expect("nobody panics with it")
}

impl Link {
    pub(super) fn to(target: &str) -> Self {
        let link = Self { addr: relayed(target), state: Arc::default() };
        let listener = TcpListener::bind(&link.addr).expect("the port is free");
        let (state, target) = (link.state.clone(), target.to_owned());
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let mut state = lock(&state);
                if state.is_closed {
                    return;
                }
                if !state.is_broken
                    && let Ok(server) = TcpStream::connect(&target)
                {
                    let (client, server) = (Arc::new(client), Arc::new(server));
                    state.connections.retain(|connection| connection.strong_count() > 0);
                    state.connections.push(Arc::downgrade(&client));
                    forward(client.clone(), server.clone());
                    forward(server, client);
                }
            }
        });
        link
    }

    /// Closes all connections, and those that are made until [`Self::repair`].
    pub(super) fn cut(&self) {
        let mut state = lock(&self.state);
        state.is_broken = true;
        for connection in state.connections.drain(..).filter_map(|connection| connection.upgrade()) {
            // It may be closed already.
            let _ = connection.shutdown(Shutdown::Both);
        }
    }

    pub(super) fn repair(&self) {
        lock(&self.state).is_broken = false;
    }
}

/// Copies bytes until either side fails or closes, and then closes both.
fn forward(from: Arc<TcpStream>, to: Arc<TcpStream>) {
    std::thread::spawn(move || {
        let _ = to.set_nodelay(true).and_then(|()| io::copy(&mut &*from, &mut &*to));
        let _ = (from.shutdown(Shutdown::Both), to.shutdown(Shutdown::Both));
    });
}

impl Drop for Link {
    fn drop(&mut self) {
        self.cut();
        lock(&self.state).is_closed = true;
        // Wakes the listener.
        let _ = TcpStream::connect(&self.addr);
    }
}
