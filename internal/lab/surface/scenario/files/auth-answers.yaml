# The token is abc.
principals:
  - name: approver
    tokens: ["sha256:ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"]
    submit: [approve]
    answer: [approve]
