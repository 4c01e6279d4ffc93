//! The process's limit on open files and connections.
//!
//! A state backend keeps a file open for each part of its state, and every connection counts too, so a
//! shell's default of 1,024 is soon exhausted. That default exists for programs that use `select`, which this
//! one does not.

use std::io::Result;

/// A lower limit causes a warning.
pub const ENOUGH: u64 = 4096;

/// Raises the limit as far as allowed, for this process and its future children. Returns the new limit.
pub fn raise_limit() -> Result<u64> {
    flott_host::raise_open_files()
}

/// The warning, if any, after an attempt to raise the limit.
pub fn complaint(raised: &Result<u64>) -> Option<String> {
    match raised {
        Ok(limit) if *limit >= ENOUGH => None,
        Ok(limit) => Some(format!(
            "this process may open no more than {limit} files and connections, too few for a job with much state or many \
             tasks; raise the hard limit (ulimit -Hn, or LimitNOFILE= of its service) to {ENOUGH} or more"
        )),
        Err(error) => Some(format!("the limit of open files cannot be raised: {error}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit() -> Result<libc::rlimit> {
        let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
        // SAFETY: writes only to `limit`.
        checked(unsafe { libc::getrlimit(libc::RLIMIT_NOFILE, &mut limit) })?;
        Ok(limit)
    }

    fn checked(result: libc::c_int) -> Result<()> {
        if result == 0 { Ok(()) } else { Err(std::io::Error::last_os_error()) }
    }

    #[test]
    fn the_limit_is_raised_as_far_as_it_may_be() {
        let libc::rlimit { rlim_max, .. } = limit().unwrap();
        // Lower it by one, which affects no other test.
        let lowered = libc::rlimit { rlim_cur: rlim_max - 1, rlim_max };
        // SAFETY: only reads `lowered`.
        checked(unsafe { libc::setrlimit(libc::RLIMIT_NOFILE, &lowered) }).unwrap();
        assert_eq!(limit().unwrap().rlim_cur, rlim_max - 1);
        assert_eq!(raise_limit().unwrap(), rlim_max);
        assert_eq!(limit().unwrap().rlim_cur, rlim_max);
        assert_eq!(raise_limit().unwrap(), rlim_max);
    }

    #[test]
    fn a_low_limit_is_complained_of_with_what_to_do() {
        assert_eq!(complaint(&Ok(ENOUGH)), None);
        let low = complaint(&Ok(1024)).unwrap();
        assert!(low.contains("1024") && low.contains("ulimit -Hn"), "{low}");
        let failed = complaint(&Err(std::io::Error::other("no"))).unwrap();
        assert!(failed.ends_with("cannot be raised: no"), "{failed}");
    }
}
