"""old_worker.py on the SDK. Usage: new_worker.py HOST:PORT"""

import sys

from reparto import Fail, Worker

worker = Worker(sys.argv[1], slots=1)


@worker.task("sum")
def process_task(task_data: str) -> str:
    try:
        return str(sum(int(n.strip()) for n in task_data.split(",")))
    except ValueError as error:
        raise Fail(str(error), reason="INVALID_PAYLOAD")


worker.run()
