package typed

import (
	"regexp"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// These are the causes and the way out for a file that Clean cannot turn into text.
const (
	HasZeroBytes   = "has zero bytes, so it is not text in UTF-8"
	HasInvalidByte = "has a character that is not UTF-8"
	SaveAsUTF8     = "save the file as UTF-8"
)

// Clean returns the text of a file in UTF-8, with the line ends of Unix and nothing in empty lines.
// The file is in UTF-8, or in UTF-16 with a byte order mark. Each invalid byte becomes U+FFFD, so a comment may be in
// any encoding.
func Clean(data []byte) []byte {
	data, _, _ = transform.Bytes(transform.Chain(unicode.BOMOverride(transform.Nop), unicode.UTF8.NewDecoder()), data) // it takes any bytes
	return emptyLine.ReplaceAll(lineEnd.ReplaceAll(data, []byte("\n")), nil)
}

var (
	lineEnd = regexp.MustCompile(`\r\n?`)
	// emptyLine matches what editors leave behind. YAML refuses a tab even there.
	emptyLine = regexp.MustCompile(`(?m)^[ \t]+$`)
)
