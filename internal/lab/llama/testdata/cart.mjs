// A shop that keeps each cart in its own memory, with express-session. Its arguments are its port and its name.
import express from "express";
import session from "express-session";

const [port, name] = process.argv.slice(2);
const app = express();
app.use(express.json());
app.use(session({ secret: "shared by all servers", resave: false, saveUninitialized: false }));

app.post("/cart", (request, response) => {
  request.session.items = [...(request.session.items ?? []), request.body.item];
  response.cookie("last", request.body.item).redirect(303, "/cart");
});

app.get("/cart", (request, response) => {
  const cookies = request.headers.cookie?.replace(/connect\.sid=s%3A[^;]+/, "connect.sid=ID").split("; ").sort();
  response.json({ server: name, items: request.session.items ?? [], cookies });
});

app.listen(Number(port), "127.0.0.1", (error) => {
  if (error) {
    throw error;
  }
  console.log("running on", port);
});
