# The node agent (lab/agent) runs in this image. Each client sends the agent's code, so that both have the same version.
FROM cascade-lab/python:3.11
CMD ["sleep", "infinity"]
