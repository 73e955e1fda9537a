package doctor

import "context"

// authFile passes on the balancer's warnings about its auth file. A caller that may not observe gets none.
func (e *examination) authFile(context.Context) {
	for _, w := range e.info.GetAuthWarnings() {
		e.found(Finding{
			Check: "auth-file", Status: Warn, Said: oneLine(w.GetProblem()), Do: w.GetRemedy(),
			Values: map[string]any{"principal": w.GetPrincipal()},
		})
	}
}
