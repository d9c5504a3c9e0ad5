// Package typed reads values as people type them: in the config file, in environment variables and
// on the command line. What has one meaning is taken, and returned as the program writes it. What has
// two is refused, with both. Errors have hints.
package typed

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode"

	"earshot/cmd/earshot/hint"
	"earshot/hashmode"
)

// strays are characters that word processors and web pages put in place of others.
func strays() map[rune]string {
	return map[rune]string{
		'“': "a typographic quote", '”': "a typographic quote", '„': "a typographic quote",
		'‘': "a typographic quote", '’': "a typographic quote", '‚': "a typographic quote",
		'«': "a typographic quote", '»': "a typographic quote",
		'‐': "a typographic hyphen", '‑': "a typographic hyphen", '‒': "a dash", '–': "a dash", '—': "a dash", '−': "a minus sign",
	}
}

// CheckStray refuses a text with a typographic quote or dash.
func CheckStray(text string) error {
	for _, r := range text {
		if r <= unicode.MaxASCII {
			continue
		}
		what, stray := strays()[r]
		if !stray {
			continue
		}
		write := "write -"
		if strings.HasSuffix(what, "quote") {
			write = `write " or nothing`
		}
		return hint.Add(fmt.Errorf("has %c (%U), %s", r, r, what), write)
	}
	return nil
}

// Trim removes white space around a text, also the kinds that web pages use.
func Trim(text string) string { return strings.TrimFunc(text, isSpace) }

func isSpace(r rune) bool { return unicode.IsSpace(r) || invisible(r) != "" }

// Word returns a word that has no capitals, such as a name or a mode.
func Word(text string) string { return strings.ToLower(Trim(text)) }

// around is a hyphen or a slash, with spaces around it.
var around = regexp.MustCompile(`\s*([-/])\s*`)

// List separates items by commas, semicolons or blanks.
func List(text string) []string {
	text = around.ReplaceAllString(text, "$1")
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ';' || isSpace(r) })
}

// Truth reads true and false, yes and no, on and off.
func Truth(text string) (bool, error) {
	switch Word(text) {
	case "true", "t", "yes", "y", "on", "1":
		return true, nil
	case "false", "f", "no", "n", "off", "0":
		return false, nil
	}
	return false, fmt.Errorf("%q is neither true nor false", text)
}

// Number reads a whole number.
func Number(text string) (int, error) {
	plain := Trim(text)
	if err := checkOctal(plain); err != nil {
		return 0, hint.Add(err, "write "+strings.TrimLeft(plain, "0"))
	}
	if n, err := strconv.Atoi(plain); err == nil {
		return n, nil
	}
	if n, err := strconv.ParseInt(plain, 0, 32); err == nil { // such as 0x400
		return int(n), nil
	}
	err := fmt.Errorf("%q is not an integer", text)
	whole := zeroFraction.ReplaceAllString(plain, "")
	if isDigits(whole) || thousands.MatchString(whole) {
		return 0, hint.Add(err, "write "+notDigit.ReplaceAllString(whole, ""))
	}
	return 0, err
}

var (
	// thousands matches 1,024 and 65 536: a separator stands only before three digits.
	thousands = regexp.MustCompile(`^[1-9]\d{0,2}([,.' \x{a0}\x{202f}]\d{3})+$`)
	// zeroFraction matches the end of 1024.0 and 1024,00. Three zeros may be thousands.
	zeroFraction = regexp.MustCompile(`[.,]00?$`)
	notDigit     = regexp.MustCompile(`\D`)
)

// checkOctal refuses a number with a leading zero if that changes its value for some programs.
func checkOctal(digits string) error {
	octal, err := strconv.ParseInt(digits, 8, 32)
	if err != nil || !strings.HasPrefix(digits, "0") || strings.TrimLeft(digits, "0") == strings.TrimLeft(strconv.FormatInt(octal, 10), "0") {
		return nil
	}
	return fmt.Errorf("%s has a leading zero: some read it as %d", digits, octal)
}

func isDigits(s string) bool {
	return s != "" && !strings.ContainsFunc(s, func(r rune) bool { return r < '0' || r > '9' })
}

// Near returns the known word that a mistyped one probably means, or "". Left out letters cost
// nothing, as in sourceipport for sourceip-sourceport.
func Near(word string, known []string) string {
	fold := strings.NewReplacer("-", "_", " ", "_")
	folded := fold.Replace(strings.ToLower(word))
	best, least := "", max(1, (len(folded)+1)/3)+1
	for _, k := range known {
		d := distance(fold.Replace(k), folded)
		if len(folded) > 4 && inOrder(folded, fold.Replace(k)) {
			d = min(d, 1)
		}
		if d < least {
			best, least = k, d
		}
	}
	return best
}

// inOrder reports whether a word has all letters of a shorter one, in that order.
func inOrder(short, word string) bool {
	for _, r := range short {
		i := strings.IndexRune(word, r)
		if i < 0 {
			return false
		}
		word = word[i+1:]
	}
	return true
}

// distance is the number of letters to insert, delete or replace between two words (Levenshtein).
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			change := diagonal
			if a[i] != b[j] {
				change++
			}
			diagonal = row[j+1]
			row[j+1] = min(change, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}

// Buckets reads a list of buckets, as in "7" or "0-63,100".
func Buckets(text string, buckets int) (hashmode.Set, error) {
	if err := CheckStray(text); err != nil {
		return hashmode.Set{}, err
	}
	return hashmode.ParseSet(strings.Join(List(text), ","), buckets)
}
