package importer

import (
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
	"pgregory.net/rapid"
)

func TestAQuotedTextIsReadBackWhereverItStands(t *testing.T) {
	pieces := rapid.SampledFrom([]string{
		"a", "1", "no", "null", "~", "<<", "=", " ", "\t", "\n", "#", ":", ",", "-", "?", "[", "}", `"`, "'", `\`, "*", "&", "!", "|", "%", "ü", "\u0085", "\u2028", "\ufeff", "\x1b",
	})
	rapid.Check(t, func(t *rapid.T) {
		var text string
		for _, piece := range rapid.SliceOfN(pieces, 0, 4).Draw(t, "pieces") {
			text += piece
		}
		q := quoted(text)
		require.NotContains(t, q, "\n")
		var got struct{ Alone, Item, Value any }
		require.NoError(t, yaml.Unmarshal([]byte("alone: "+q+"    # a note\nitem: ["+q+", "+q+"]\nvalue: {k: "+q+"}\n"), &got), q)
		require.Equal(t, []any{text, []any{text, text}, map[string]any{"k": text}}, []any{got.Alone, got.Item, got.Value}, q)
	})
}
