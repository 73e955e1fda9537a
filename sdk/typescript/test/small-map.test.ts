import * as fc from "fast-check";
import { expect, test } from "vitest";
import { SmallMap } from "../src/small-map.js";

test("a SmallMap has the entries and the order of a Map after any changes", async () => {
  const keys = [0, "", "a", {}];
  const change = fc.tuple(
    fc.constantFrom("set", "set", "delete", "delete", "clear"),
    fc.constantFrom(...keys),
  );
  const property = fc.property(fc.array(change, { maxLength: 30, size: "max" }), (changes) => {
    const small = new SmallMap<(typeof keys)[number], number>();
    const plain = new Map<(typeof keys)[number], number>();
    const view = (map: typeof small | typeof plain) => [
      map.size,
      [...map],
      [...map.values()],
      keys.map((key) => [map.has(key), map.get(key)]),
    ];
    for (const [value, [method, key]] of changes.entries()) {
      small[method](key, value);
      plain[method](key, value);
      expect(view(small)).toEqual(view(plain));
      expect(small.firstKey).toBe([...plain.keys()][0]);
    }
  });
  await fc.assert(property, { seed: 1 });
});
