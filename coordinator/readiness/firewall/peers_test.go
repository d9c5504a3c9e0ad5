package firewall

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestAPeerGetsTheReportF2(t *testing.T) {
	m, mux, answer := New(Config{}), http.NewServeMux(), httptest.NewRecorder()
	m.report.Store(&Report{Read: true})
	m.Routes(mux)
	mux.ServeHTTP(answer, httptest.NewRequest(http.MethodPost, Path, strings.NewReader("{}")))
	if got := strings.TrimSpace(answer.Body.String()); got != `{"read":true}` {
		t.Errorf("the answer is %d %s", answer.Code, got)
	}
}
