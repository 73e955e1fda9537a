export { text, json } from "./content.js";
export { Cancelled, Fail, Retry } from "./worker/handler.js";
export { Worker } from "./worker/worker.js";
