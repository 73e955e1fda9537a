package wire

// Raw is a message of any type that stays encoded; pass a *Raw to the Codec. Unmarshal moves
// the bytes out of gRPC's receive buffers. Marshal sends them without a copy, so they must
// not be modified afterwards.
type Raw []byte
