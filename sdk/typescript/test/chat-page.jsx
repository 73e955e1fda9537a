// One page with useChat, for a plain route and for a task. The tests drive it through the globals `show` and `view`.

import { useChat } from "@ai-sdk/react";
import { createClient, TaskChatTransport } from "@reparto/sdk";
import * as ai from "ai";
import { StrictMode, useEffect } from "react";
import { createRoot } from "react-dom/client";

const root = createRoot(document.body.appendChild(document.createElement("div")));
const transports = new Map();
let views = 0;

function Chat({ id, transport, history, isPlain, onShown }) {
  const chat = useChat({
    id,
    transport,
    messages: history,
    resume: !isPlain,
    onFinish: ({ finishReason }) => (globalThis.finishReason = finishReason),
    sendAutomaticallyWhen: ai.lastAssistantMessageIsCompleteWithApprovalResponses,
  });
  const { stop } = chat;
  useEffect(() => {
    globalThis.view = { ...chat, stop: isPlain ? stop : () => transport.stop(id) };
    onShown();
  });
  return null;
}

function transportFor({ isPlain, baseUrl, token, fn, options }) {
  if (isPlain) return new ai.DefaultChatTransport({ api: "/plain" });
  return new TaskChatTransport(createClient({ baseUrl, token }), fn, options);
}

globalThis.show = async (config) => {
  const { id, isPlain, preloaded, tellsTransport } = config;
  if (!transports.has(id)) transports.set(id, transportFor(config));
  const transport = transports.get(id);
  if (tellsTransport) transport.resumeFrom(id, preloaded);
  const history = preloaded ?? (isPlain ? [] : await transport.history(id));
  await new Promise((onShown) =>
    root.render(
      <StrictMode key={++views}>
        <Chat {...config} {...{ transport, history, onShown }} />
      </StrictMode>,
    ),
  );
};
