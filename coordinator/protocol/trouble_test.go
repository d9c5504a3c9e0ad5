package protocol

import (
	"errors"
	"testing"
)

func TestTroubleReportsRepeatedErrorOnce(t *testing.T) {
	var trouble Trouble
	for i, tc := range []struct {
		err  error
		news bool
	}{
		{news: false},
		{err: errors.New("no disk"), news: true},
		{err: errors.New("no disk"), news: false},
		{err: errors.New("no space"), news: true},
		{news: true},
		{news: false},
	} {
		if news := trouble.Note(tc.err); news != tc.news || !errors.Is(trouble.Err(), tc.err) {
			t.Errorf("%d, %v: news %v, keeps %v", i, tc.err, news, trouble.Err())
		}
	}
}
