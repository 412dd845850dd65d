//! Receives the large messages of release b65120c, which sends them over the session in parts if it has `peer.transport = "ractor"`.

use super::reassembly::{CHUNK_BYTES, MESSAGE_BYTES_MAX};
use bytes::Bytes;

/// The largest message with its head. The parts of a longer frame are discarded.
const FRAME_BYTES_MAX: usize = MESSAGE_BYTES_MAX + CHUNK_BYTES;

/// The parts received so far of one frame.
#[derive(Default)]
pub(super) struct Assembly(Vec<u8>);

impl Assembly {
    /// Adds a part, and returns the frame once it is complete. A frame that its sender abandoned is replaced by the next one.
    pub(super) fn add(&mut self, offset: usize, total: usize, part: &[u8]) -> Option<Bytes> {
        if offset == 0 {
            self.0 = Vec::new();
        }
        if offset != self.0.len() || total > FRAME_BYTES_MAX || offset + part.len() > total {
            self.0 = Vec::new();
            return None;
        }

        self.0.reserve_exact(total - offset);
        self.0.extend_from_slice(part);
        (self.0.len() == total).then(|| std::mem::take(&mut self.0).into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Adds the parts of `frame` that have these numbers.
    fn add(assembly: &mut Assembly, frame: &[u8], numbers: &[usize]) -> Option<Bytes> {
        let parts: Vec<_> = frame.chunks(CHUNK_BYTES).collect();
        let mut whole = None;
        for &number in numbers {
            whole = assembly.add(number * CHUNK_BYTES, frame.len(), parts[number]);
        }
        whole
    }

    #[test]
    fn only_complete_frames_are_returned() {
        let (first, second) = (vec![1; 2 * CHUNK_BYTES + 1], vec![2; 2 * CHUNK_BYTES + 1]);
        let mut assembly = Assembly::default();
        assert_eq!(add(&mut assembly, &first, &[0, 2, 1, 2]), None);
        assert_eq!(add(&mut assembly, &first, &[0, 1]), None);
        assert_eq!(add(&mut assembly, &second, &[0, 1, 2]).as_deref(), Some(&second[..]));
    }

    #[test]
    fn an_oversized_frame_takes_no_memory() {
        let mut assembly = Assembly::default();
        assert_eq!(assembly.add(0, FRAME_BYTES_MAX + 1, &[0]), None);
        assert_eq!(assembly.0.capacity(), 0);
    }
}
