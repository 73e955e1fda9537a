import { prepareSurroundings } from "./surroundings.mjs";

prepareSurroundings();

export default {
  test: {
    testTimeout: 120_000,
    hookTimeout: 120_000,
    expect: { poll: { timeout: 90_000, interval: 20 } },
    // The tests import the built package. Node loads it untransformed, as it does for users.
    server: { deps: { external: [/\/dist\//] } },
  },
};
