#!/usr/bin/env bash
# Usage: client.sh Python|Node|Java|Go DIRECTORY VERSION
# Installs a client package from its file in DIRECTORY into a new project, and loads each of its modules.
set -euxo pipefail

packages=$2
version=$3
mkdir "client-$1"
cd "client-$1"

case $1 in
Python)
    python3 -m venv venv
    pip=(venv/bin/pip --quiet --disable-pip-version-check)
    "${pip[@]}" install "$packages"/consign_outbox-*.tar.gz
    venv/bin/python -c 'import consign_outbox.testing'
    "${pip[@]}" uninstall --yes consign-outbox

    # --no-index keeps pip from taking another project of the same name.
    "${pip[@]}" install --no-index --only-binary :all: --find-links "$packages" "consign-outbox==$version"
    wheel=("$packages"/consign_outbox-*.whl)
    "${pip[@]}" install --no-compile "${wheel[0]}[django,sqlalchemy,sqlalchemy-asyncio]"
    venv/bin/python -c 'from consign_outbox import django, sqlalchemy, sqlalchemy_asyncio, testing'
    test -f venv/lib/python3*/site-packages/consign_outbox/py.typed
    ;;
Node)
    echo '{ "type": "module" }' >package.json
    npm install --ignore-scripts --no-audit --no-fund "$packages/consign-outbox-$version.tgz"
    exports=$(jq --raw-output '.exports | keys[]' node_modules/consign-outbox/package.json)
    for path in $exports; do
        node --input-type=module --eval "await import('consign-outbox${path#.}')"
    done
    test -f node_modules/consign-outbox/dist/index.d.ts
    ;;
Java)
    # A repository of its own, because the user's may hold another build of this version.
    maven=(mvn --batch-mode --quiet "-Dmaven.repo.local=$PWD/repository")
    "${maven[@]}" org.apache.maven.plugins:maven-install-plugin:3.1.4:install-file \
        "-Dfile=$packages/consign-outbox-$version.jar" "-DpomFile=$packages/consign-outbox-$version.pom"
    cat >pom.xml <<END
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>check</groupId><artifactId>check</artifactId><version>1</version>
  <dependencies>
    <dependency>
      <groupId>consign</groupId><artifactId>consign-outbox</artifactId><version>$version</version>
    </dependency>
  </dependencies>
</project>
END
    "${maven[@]}" org.apache.maven.plugins:maven-dependency-plugin:3.11.0:build-classpath -Dmdep.outputFile=classpath
    # Key loads Jackson, which only the POM provides.
    cat >Check.java <<'END'
import consign.outbox.*;

class Check {
    public static void main(String[] arguments) {
        Key.of("order:{orderId}");
        Event.of("OrderPaid", 1);
    }
}
END
    java --class-path "$(cat classpath)" Check.java
    ;;
Go)
    tar --extract --file "$packages/consign-outbox-go-$version.tar.gz"
    cat >main.go <<'END'
package main

import (
	_ "consign-outbox"
	_ "consign-outbox/consigntest"
	_ "consign-outbox/pgxstore"
)

func main() {}
END
    go mod init check
    go mod edit -require "consign-outbox@v$version" -replace "consign-outbox=./consign-outbox-go-$version"
    go mod tidy
    CGO_ENABLED=0 go run .
    ;;
*)
    exit 2
    ;;
esac
