package testenv

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestEqualGivesAConstantTheOtherType(t *testing.T) {
	var same, different outcome
	Equal(&same, 3, uint64(3))
	Equal(&different, 3, uint64(4), "the term")
	assert.Empty(t, same.text)
	assert.Contains(t, different.text, "the term")
}

func TestContainsNamesEachWrongPart(t *testing.T) {
	var missing, present outcome
	Contains(&missing, "n1 up\nn2 down", "n1 up", "n2 up")
	NotContains(&present, "n1 up\nn2 down", "n1 up", "n2 up")
	assert.Equal(t, "error: \"n2 up\" is missing in:\nn1 up\nn2 down", missing.text)
	assert.Equal(t, "error: \"n1 up\" is in:\nn1 up\nn2 down", present.text)
}

func TestAnEmptyPartExpectsNothing(t *testing.T) {
	var right, unexpected, missing outcome
	ContainsOrEmpty(&right, nil, "")
	ContainsOrEmpty(&right, assert.AnError, "general error")
	ContainsOrEmpty(&unexpected, assert.AnError, "")
	ContainsOrEmpty(&missing, nil, "nil")
	assert.Empty(t, right.text)
	assert.NotEmpty(t, unexpected.text)
	assert.NotEmpty(t, missing.text)
}
