"""The parts of `reparto.openai_agents`. The names and values of their steps are a stored format."""
