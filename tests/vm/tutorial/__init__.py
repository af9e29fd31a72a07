"""What the scenarios of the tutorial and of the examples need besides the cluster."""
