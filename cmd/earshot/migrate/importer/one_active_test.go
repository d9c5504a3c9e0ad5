package importer

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestASingleWriterBesideAnotherServiceGetsNoLastNode(t *testing.T) {
	const database = "virtual_server 10.77.0.50 3306 {\n real_server 10.77.0.1 3306 {\n}\n}\n"
	text, _, err := Import([]File{{"f", database + virtual("80", "", "")}}, "")
	require.NoError(t, err)
	assert.Contains(t, text, "may have a single writer")
	assert.Equal(t, 1, strings.Count(text, "\n    quorum_loss: survive\n"), text)
}
