"""A client of the text protocol. Usage: old_client.py HOST:PORT TASK..."""

import socket
import sys
import uuid

with socket.create_connection(sys.argv[1].split(":")) as connection:
    for task_data in sys.argv[2:]:
        connection.sendall(f"TASK|task_{uuid.uuid4().hex[:8]}|{task_data}\n".encode())
        _, task_id, result = connection.recv(1024).decode().strip().split("|", 2)
        print(result)
