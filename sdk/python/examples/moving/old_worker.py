"""A worker of the text protocol. Usage: old_worker.py HOST:PORT"""

import socket
import sys
import uuid


def process_task(task_data):
    try:
        return str(sum(int(n.strip()) for n in task_data.split(",")))
    except ValueError as error:
        return f"ERROR: INVALID_PAYLOAD: {error}"


connection = socket.create_connection(sys.argv[1].split(":"))
connection.sendall(f"REGISTER|worker_{uuid.uuid4().hex[:8]}\n".encode())
lines = connection.makefile(encoding="utf-8")
next(lines)  # ACK
for line in lines:
    _, task_id, task_data = line.strip().split("|", 2)
    connection.sendall(f"TASK_RESULT|{task_id}|{process_task(task_data)}\n".encode())
