package words

import "strings"

// Head is the start of a text, of at most so many bytes. It splits no character.
func Head(text string, most int) string {
	if len(text) <= most {
		return text
	}
	return strings.ToValidUTF8(text[:most], "")
}

// Shorten is [Head], followed by "…" if the text is longer.
func Shorten(text string, most int) string {
	if len(text) <= most {
		return text
	}
	return Head(text, most) + "…"
}
