"""What the scenario of docs/guide/tutorial.md needs besides the cluster."""
