"""An ordinary gRPC client, which connects to the balancer. Usage: client.py [ADDRESS]"""

import sys

import grpc
from greeter_pb2 import GreetRequest
from greeter_pb2_grpc import GreeterStub

with grpc.insecure_channel(sys.argv[1] if len(sys.argv) > 1 else "localhost:9090") as channel:
    print(GreeterStub(channel).Greet(GreetRequest(name="Ana"), timeout=60).greeting)
