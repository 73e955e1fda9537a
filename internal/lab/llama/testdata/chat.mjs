// A Socket.IO server that counts the messages of each socket. Its arguments are its port and its name.
import { createServer } from "node:http";
import { Server } from "socket.io";

const [port, name] = process.argv.slice(2);

// Outside /socket.io, the status tells whether each client has a WebSocket or a poll open.
const http = createServer((request, response) => {
  const isSettled = Object.values(io.engine.clients).every((client) => client.transport.writable);
  response.writeHead(isSettled ? 200 : 409).end();
});
const io = new Server(http, { cookie: true });

io.on("connection", (socket) => {
  let messages = 0;
  socket.on("message", async (bytes, reply) => {
    const colour = await socket.emitWithAck("question", "Which colour?");
    reply({ server: name, messages: ++messages, transport: socket.conn.transport.name, colour, bytes });
  });
});

http.listen(Number(port), "127.0.0.1", () => console.log("running on", port));
