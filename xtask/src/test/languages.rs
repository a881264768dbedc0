//! The examples in other languages run where their toolchains are; their drivers for MySQL are Debian's.

use std::path::Path;

use crate::services::host;

/// Tells the tests which toolchains to use.
pub const VARIABLE: &str = "CONSIGN_TEST_LANGUAGES";

/// A toolchain, its driver, and something that comes with the driver.
const LANGUAGES: [(&str, &str, &str); 4] = [
    ("php", "php-mysql", "/var/lib/dpkg/info/php-mysql.list"),
    ("java", "libmariadb-java", "/usr/share/java/mariadb-java-client.jar"),
    ("go", "golang-github-go-sql-driver-mysql-dev", "/usr/share/gocode/src/github.com/go-sql-driver/mysql"),
    ("python3", "python3-pymysql", "/usr/lib/python3/dist-packages/pymysql"),
];

/// The toolchains that are ready, separated by blanks. Each other one gets a warning.
pub fn ready(warnings: &mut Vec<String>) -> String {
    let mut ready = Vec::new();
    for (toolchain, driver, sign) in LANGUAGES {
        // A runtime of Java alone compiles nothing.
        let lack = if host::on_path(if toolchain == "java" { "javac" } else { toolchain }).is_none() {
            Some("it is not on this host".to_owned())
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
