package api

import "reparto/internal/text/clip"

// maxMessage is the length above which the message of a refusal is shortened, in bytes.
const maxMessage = 1024

// Shorten removes the middle of a long message, which then quotes a large value. The start
// says what is wrong, and the end what to do.
func Shorten(message string) string { return clip.Ends(message, maxMessage, maxMessage/4) }
