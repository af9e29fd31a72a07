"""What the scenario of docs/tutorial.md needs besides the cluster."""
