import { validate, version } from "uuid";
import { expect, onTestFinished, test, vi } from "vitest";
import { newId } from "../src/ids.js";

test("IDs are UUIDs of version 7 that ascend, also if the clock stands still or goes back", () => {
  const clock = vi.spyOn(Date, "now");
  onTestFinished(() => clock.mockRestore());
  const ids = [5000, 5001, 4000, 6000].flatMap((now) => {
    clock.mockReturnValue(now);
    return Array.from({ length: 300 }, newId);
  });
  expect(ids.filter((id) => !validate(id) || version(id) !== 7)).toEqual([]);
  expect(ids).toEqual(ids.toSorted());
  expect(new Set(ids.map((id) => id.slice(-10))).size, "random parts").toBeGreaterThan(ids.length - 2);
  expect(ids.at(-1)).toMatch(/^00000000-1770-/); // 6000 ms
});
