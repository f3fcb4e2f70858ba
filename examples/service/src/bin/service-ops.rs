//! The `queuey` command line with the shop's queues and jobs: `topology verify`, `dashboard`, `doctor` and more.

#[tokio::main]
async fn main() -> std::process::ExitCode {
    queuey::ops::main::<queuey_service::Shop>().await
}
