import { expect, test } from "vitest";
import { Packer } from "../src/worker/steps/packer.js";

const stored = (fields: object) =>
  JSON.stringify(new Packer(() => true).pack(Object.assign(new Error("refused"), fields)));

test.each(["nextPageToken", "token", "headerRow", "secretary", "passwordHint", "options", "config"])(
  "the copy of an error keeps %s",
  (name) => {
    expect(stored({ [name]: "page-7" })).toContain("page-7");
    expect(stored({ [name]: { from: "page-7" } })).toContain("page-7");
  },
);

test.each([
  { password: "hush" },
  { details: { "API-Key": "hush" } },
  { response: { headers: { a: "hush" } } },
  { request: { body: "hush", url: "https://shop.example/?key=hush" } },
  { config: { headers: {}, data: "hush" } },
])("the copy of an error leaves out the secret of %j", (fields) => {
  expect(stored(fields)).toContain("refused");
  expect(stored(fields)).not.toContain("hush");
});
