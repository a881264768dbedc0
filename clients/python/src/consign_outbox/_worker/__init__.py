"""The worker, which runs an inbox's handlers with `consign run` as its child process.

- `options`: the options, the command line and the error.
- `store`: finds the database that the inbox uses, and `url` writes that database's URL.
- `config`: asks the binary for the consign.toml.
- `server`: receives the child's pushes, and `handlers` limits those whose earlier handlers are stuck.
- `health`: the health port.
- `child`: finds and starts the binary.
- `supervisor`: puts these parts together, and reacts to signals.
"""
