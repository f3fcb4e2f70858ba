#![deny(warnings)]

use queuey::prelude::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Queues)]
#[allow(non_camel_case_types)]
pub enum Farm {
    Arm,
    X86,
    r#type,
    #[deprecated]
    Sparc,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = [Farm::X86, Farm::r#type, Farm::Arm,], name = "build", answer = u32)]
struct Build {
    commit: u32,
}

#[derive(Serialize, Deserialize, Job)]
#[job(queue = [Farm::Arm], name = "only_one")]
enum OnlyOne {
    Clean,
}

#[derive(Serialize, Deserialize, Job)]
#[allow(deprecated)]
#[job(queue = [Farm::Arm, Farm::Sparc], name = "on_adeprecated_queue")]
struct OnADeprecatedQueue;

mod inner {
    use queuey::prelude::*;

    #[derive(Serialize, Deserialize, Job)]
    #[job(queue = [crate::Farm::Arm, crate::Farm::X86], name = "flash")]
    pub(super) struct Flash;
}

macro_rules! job {
    ($name:ident, $($queue:path),+) => {
        #[derive(Serialize, Deserialize, Job)]
        #[job(queue = [$($queue),+], name = "from_a_macro")]
        struct $name;
    };
}

job!(FromAMacro, Farm::Arm, Farm::X86);

fn main() {
    assert_eq!(Job::queue_of(&Build { commit: 7 }), Farm::X86);
    for (choice, queue) in
        [(BuildQueue::X86, Farm::X86), (BuildQueue::r#type, Farm::r#type), (BuildQueue::Arm, Farm::Arm)]
    {
        let build = Build { commit: 7 }.on(choice);
        assert_eq!((Job::queue_of(&build), build.commit), (queue, 7));
    }
    assert_eq!(Job::queue_of(&OnlyOne::Clean.on(OnlyOneQueue::Arm)), Farm::Arm);
    assert_eq!(Job::queue_of(&OnADeprecatedQueue.on(OnADeprecatedQueueQueue::Sparc)).name(), "sparc");
    assert_eq!(Job::queue_of(&inner::Flash.on(inner::FlashQueue::X86)), Farm::X86);
    assert_eq!(Job::queue_of(&FromAMacro.on(FromAMacroQueue::X86)), Farm::X86);
}
