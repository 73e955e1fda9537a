// The customer's chat, and beside it what the staff would see on a page of their own.

import { useChat } from "@ai-sdk/react";
import { createClient, TaskChatTransport } from "@reparto/sdk";
import { useEffect, useState } from "react";
import { createRoot } from "react-dom/client";

const port = Number(new URLSearchParams(location.search).get("port"));
const client = createClient({ baseUrl: `http://127.0.0.1:${port}` });
const transport = new TaskChatTransport(client, "chat");

const REFUND_STATES = {
  "input-available": "waiting for approval",
  "output-available": "paid",
  "output-error": "not paid",
};

function Chat({ id, history }) {
  const { messages, sendMessage, error } = useChat({ id, transport, messages: history, resume: true });
  const [notice, setNotice] = useState();
  const send = (form) => void sendMessage({ text: form.get("message") });
  const cancel = () =>
    client.cancel(id).then(
      () => setNotice("The chat has ended: cancelled."),
      (failure) => setNotice(failure.message),
    );
  return (
    <main>
      <header>
        <h1>Support</h1>
        <button onClick={cancel} disabled={messages.length === 0}>
          Cancel the chat
        </button>
      </header>
      <div id="transcript" role="log">
        <div>
          {messages.map((message) => (
            <Message key={message.id} {...message} />
          ))}
        </div>
      </div>
      <div role="alert">{error?.message ?? notice}</div>
      <form action={send}>
        <input
          name="message"
          aria-label="Message"
          placeholder="Try: refund 40"
          maxLength={4000}
          autoComplete="off"
          required
        />
        <button className="primary">Send</button>
      </form>
    </main>
  );
}

function Message({ role, parts, metadata }) {
  return (
    <div className={role}>
      {parts.map((part, index) => (
        <Part key={index} {...part} />
      ))}
      {metadata?.failed && <small>Sorry, we could not finish this reply.</small>}
      {parts.length === 0 && !metadata?.failed && <small>Waiting for a reply…</small>}
    </div>
  );
}

function Part({ type, text, providerMetadata, input, state }) {
  if (type === "text" && !providerMetadata?.reparto?.discarded) return <p>{text}</p>;
  if (type === "tool-refund")
    return <small>{`Refund of ${input?.amount} EUR: ${REFUND_STATES[state]}`}</small>;
  return null;
}

function Staff({ id }) {
  const [questions, setQuestions] = useState([]);
  const [error, setError] = useState();
  useEffect(() => {
    const list = () =>
      Array.fromAsync(client.list({ parentId: id, manual: true, waiting: true, previews: true }));
    const timer = setInterval(() => list().then(setQuestions, setError), 500);
    return () => clearInterval(timer);
  }, [id]);
  const answer = (question, value) => client.answer(question.id, value).then(() => setError(), setError);
  return (
    <aside>
      <h2>For the staff</h2>
      {questions.length === 0 && <small>No open questions.</small>}
      {questions.map((question) => (
        <section key={question.id}>
          <p>
            Refund <b>{argumentsOf(question).amount} EUR</b> to this customer?
          </p>
          <button className="primary" onClick={() => answer(question, "yes")}>
            Approve
          </button>{" "}
          <button onClick={() => answer(question, "no")}>Reject</button>
        </section>
      ))}
      <div role="alert">{error?.message}</div>
    </aside>
  );
}

function argumentsOf({ payloadPreview }) {
  return JSON.parse(JSON.parse(new TextDecoder().decode(payloadPreview)).arguments);
}

// The ID is in the address, so a reload joins the same run.
location.hash ||= `chat-${crypto.randomUUID()}`;
const id = location.hash.slice(1);
const root = createRoot(document.querySelector("#page"));
try {
  const history = await transport.history(id);
  root.render(
    <>
      <Chat id={id} history={history} />
      <Staff id={id} />
    </>,
  );
} catch (error) {
  root.render(<p role="alert">{error.message}</p>);
}
