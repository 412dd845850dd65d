//! Maps the program's code with huge pages.
//!
//! The code of one request is spread over tens of megabytes, so small pages cause frequent TLB misses. The pages remain backed by the
//! program's file: processes share them, and profilers find their symbols. `build.rs` aligns the file for that.

#![allow(unsafe_code, reason = "`madvise` takes an address")]

use std::ffi::c_int;
use std::ops::Range;
use std::{fs, io, ptr, thread};

const HUGE_PAGE_BYTES: usize = 2 << 20;

/// The smallest memory limit at which huge pages are used. They make all code resident, which a smaller node cannot afford.
const MEMORY_LIMIT_MIN: u64 = 2 << 30;

/// The same on all architectures. The C libraries name it only in recent versions.
const MADV_COLLAPSE: c_int = 25;

/// Asks for huge pages in the background, because that may read the whole file. Without support from the kernel, nothing changes.
#[allow(clippy::disallowed_methods, reason = "the program is not simulated")]
pub(crate) fn request(memory_limit: Option<u64>) {
    // Unoptimized code is several times as large.
    if cfg!(debug_assertions) || memory_limit.is_none_or(|bytes| bytes < MEMORY_LIMIT_MIN) {
        return;
    }
    let report = |error: io::Error| tracing::debug!(%error, "the code is not mapped with huge pages");
    let spawned =
        thread::Builder::new().name("huge-pages".into()).spawn(move || map().unwrap_or_else(report));
    spawned.map_or_else(report, drop);
}

fn map() -> io::Result<()> {
    if fs::read_to_string("/sys/kernel/mm/transparent_hugepage/enabled")?.contains("[never]") {
        return Err(io::Error::other("they are disabled"));
    }
    let code = whole_pages(&fs::read_to_string("/proc/self/maps")?, (map as *const ()).addr())
        .ok_or_else(|| io::Error::other("its mapping was not found"))?;
    for advice in [libc::MADV_HUGEPAGE, MADV_COLLAPSE] {
        // SAFETY: neither advice changes the contents or the protection of the range.
        if unsafe { libc::madvise(ptr::without_provenance_mut(code.start), code.len(), advice) } != 0 {
            return Err(io::Error::last_os_error());
        }
    }
    Ok(())
}

/// The huge pages that fit into the mapping with this address.
fn whole_pages(maps: &str, address: usize) -> Option<Range<usize>> {
    let parse = |line: &str| {
        let (start, end) = line.split(' ').next()?.split_once('-')?;
        Some(usize::from_str_radix(start, 16).ok()?..usize::from_str_radix(end, 16).ok()?)
    };
    let mapping = maps.lines().filter_map(parse).find(|mapping| mapping.contains(&address))?;
    Some(mapping.start.next_multiple_of(HUGE_PAGE_BYTES)..mapping.end - mapping.end % HUGE_PAGE_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_pages_of_the_code_are_advised() {
        let maps = "100000-2f0000 r--p 0 fe:00 7 /node\n2f0000-9f1000 r-xp 1f0000 fe:00 7 /node\n";
        assert_eq!(whole_pages(maps, 0x2f_0000), Some(0x40_0000..0x80_0000));
        assert!(whole_pages(maps, 0x10_0000).unwrap().is_empty());
        assert_eq!(whole_pages(maps, 0x9f_1000), None);
    }
}
