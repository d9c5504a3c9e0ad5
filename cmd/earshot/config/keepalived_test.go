package config

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/cmd/earshot/hint"
)

func TestAKeywordOfKeepalivedLeadsToItsPage(t *testing.T) {
	page, err := os.ReadFile("../../../docs/from-keepalived.md")
	require.NoError(t, err)
	for word := range strings.FieldsSeq(keepalivedWords) {
		if !strings.Contains(string(page), "`"+word+"`") {
			t.Errorf("the page lacks %s", word)
		}
		_, ofNode := Parse("f", []byte(largeHead+word+": 1\n"))
		_, ofService := Parse("f", []byte(largeHead+"services: {web: {address: 192.0.2.20, "+word+": 1}}\n"))
		for _, err := range []error{ofNode, ofService, settable(word, true, nil)} {
			assert.Contains(t, hint.Of(err), "docs/from-keepalived.md", "the hint for %v", err)
		}
	}
}
