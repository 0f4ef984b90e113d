FROM cascade-lab/workload:1
COPY plain.py .
CMD ["python3", "-S", "plain.py"]
