package plain

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const steering = "\x00\a\r\x1b\x7f\u0085\u009b\u061c\u200f\u2028\u202e\u2066"

func TestTextKeepsLettersAndNothingThatSteers(t *testing.T) {
	assert.Equal(t, "a"+strings.Repeat(" ", 15)+"b", Text("a"+steering+"\n\t\x9bb"))
	const usual = "größer → 中文, עברית, 👩\u200d💻"
	assert.Equal(t, usual, Text(usual))
}

func TestStringsReachesEachField(t *testing.T) {
	type named string
	type value struct {
		Name  named
		Lists map[string][]*string
		Large uint64
	}
	before := value{Name: "a\x1bb", Lists: map[string][]*string{"c\u202ed": {new("e\nf"), nil}}, Large: 1<<64 - 1}
	assert.Equal(t, value{Name: "a b", Lists: map[string][]*string{"c d": {new("e f"), nil}}, Large: 1<<64 - 1}, Strings(before))
	assert.Equal(t, named("a\x1bb"), before.Name, "the original")
}

func TestTheWriterKeepsTheMeaningOfJSON(t *testing.T) {
	text, err := json.MarshalIndent([]string{"ü" + steering + "中"}, "", "\t")
	require.NoError(t, err)
	var out strings.Builder
	w := &Writer{To: &out}
	for i := range text { // each character is split
		_, err := w.Write(text[i : i+1])
		require.NoError(t, err)
	}
	assert.False(t, strings.ContainsAny(out.String(), steering), out.String())
	assert.JSONEq(t, string(text), out.String())
	assert.Contains(t, out.String(), "[\n\t\"ü")
}
