"""How to build, lint, test and start the Java shop."""
