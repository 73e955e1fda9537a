// Package parity checks that each SDK makes every call of the contract and sets every field of its
// requests, except those that docs/reference/sdks.md lists with a reason. It has only tests.
//
// It reads the SDKs' source without comments, tests, fakes and generated code. A field counts if it
// is given a value in a file that deals with its message. Whether that value is right is for the
// SDK's own tests and the exam.
package parity
