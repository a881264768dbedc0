//! Finds the toolchains for the examples in other languages, and installs their MySQL drivers from Debian.

use std::path::Path;

use crate::services::host;

/// The environment variable that lists the available toolchains for the tests.
pub const VARIABLE: &str = "CONSIGN_TEST_LANGUAGES";

/// Each entry is a toolchain, its driver package, and a path that exists if the driver is installed.
const LANGUAGES: [(&str, &str, &str); 4] = [
    ("php", "php-mysql", "/var/lib/dpkg/info/php-mysql.list"),
    ("java", "libmariadb-java", "/usr/share/java/mariadb-java-client.jar"),
    ("go", "golang-github-go-sql-driver-mysql-dev", "/usr/share/gocode/src/github.com/go-sql-driver/mysql"),
    ("python3", "python3-pymysql", "/usr/lib/python3/dist-packages/pymysql"),
];

/// Returns the available toolchains, separated by spaces, and adds a warning for each missing one.
pub fn ready(warnings: &mut Vec<String>) -> String {
    let mut ready = Vec::new();
    for (toolchain, driver, sign) in LANGUAGES {
        // Java needs the compiler, not only the runtime.
        let lack = if host::on_path(if toolchain == "java" { "javac" } else { toolchain }).is_none() {
            Some("the toolchain is not installed".to_owned())
        } else if Path::new(sign).exists() {
            None
        } else {
            host::install(driver, &[driver]).err().map(|error| error.to_string())
        };
        match lack {
            Some(why) => warnings.push(format!("examples/idempotency was not run with {toolchain}: {why}")),
            None => ready.push(toolchain),
        }
    }
    ready.join(" ")
}
