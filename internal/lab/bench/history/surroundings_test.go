package history

import _ "reparto/internal/test/testkit/surroundings" // the same on every machine
