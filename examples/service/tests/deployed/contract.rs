//! The contract test. After a change of a job or a queue, run it with `QUEUEY_CONTRACT=update`.

#[test]
fn waiting_jobs_survive_the_deploy() {
    queuey::testing::check_contract::<queuey_service::Shop>("queuey.contract.json");
}
