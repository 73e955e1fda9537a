"""old_client.py on the SDK. Usage: new_client.py HOST:PORT TASK..."""

import sys

from reparto import Client, TaskFailed

with Client.sync(sys.argv[1]) as client:
    for task_data in sys.argv[2:]:
        try:
            print(client.submit("sum", task_data, returns=str))
        except TaskFailed as error:
            print(f"ERROR: {error.message}")
