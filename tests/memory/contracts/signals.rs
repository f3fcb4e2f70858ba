//! The type of a job's signal.

#![allow(unreachable_pub, reason = "the types of all releases are written alike")]

use super::{File, assert_fails};

release!(without { [] pub struct Work; });
release!(first { job(name = "work", signal = Answer) [] pub struct Work; pub enum Answer { Yes { by: String }, No } });
release!(wider { job(name = "work", signal = Answer) [] pub struct Work; pub enum Answer { Yes { by: String }, No, Later } });
release!(narrower { job(name = "work", signal = Answer) [] pub struct Work; pub enum Answer { Yes { by: u32 }, No } });

#[test]
fn a_signal_may_be_added_and_widened_but_neither_narrowed_nor_removed() {
    let file = File::new();
    file.check(&without::jobs(), "update").unwrap();
    assert_fails(file.check(&first::jobs(), ""), "without harm");
    file.check(&first::jobs(), "update").unwrap();
    file.check(&first::jobs(), "").unwrap();
    assert_fails(file.check(&narrower::jobs(), "update"), "in its signal");
    assert_fails(file.check(&without::jobs(), "update"), "no longer has a `signal`");
    file.check(&wider::jobs(), "update").unwrap();
    assert_fails(file.check(&first::jobs(), "update"), "Later");
}
