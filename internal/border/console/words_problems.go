package console

// problemWords are the texts of the list of problems, and of the figures beside it.
var problemWords = map[string]text{
	"Problems":            {"Problems", "Problemas"},
	"NoProblems":          {"No problems found.", "No se han encontrado problemas."},
	"OldestTasks":         {"Oldest tasks", "Tareas más antiguas"},
	"MoreOfAKind":         {"Further problems of this kind: %s.", "Más problemas de este tipo: %s."},
	"NotChecked":          {"%s could not be checked: %s", "%s: no se ha podido comprobar: %s"},
	"TooManyToCheck":      {"%s: too many to check all. There may be further problems.", "%s: hay demasiado que comprobar. Puede haber más problemas."},
	"BalancersNotChecked": {"Not fully checked: %s.", "Sin comprobar del todo: %s."},

	// Their headings; see also problemLooks.
	"StoreKind":    {"Store", "Almacén"},
	"LinkKind":     {"Link", "Enlace"},
	"FailuresKind": {"Failures", "Fallos"},
	"WaitingKind":  {"Waiting", "En espera"},

	// Figures.
	"CanBeRetried":     {"%s kept for a retry", "guardadas para reintentar: %s"},
	"FailedInLastHour": {"Failed in the last hour", "Fallidas en la última hora"},
	"SoManyIn":         {"%s new per second", "%s nuevas por segundo"},
	"SlotsFree":        {"%s of %s slots free", "%s de %s plazas libres"},
	"WorkersAndSlots":  {"workers: %s, free slots: %s", "trabajadores: %s, plazas libres: %s"},
	"OldestIs":         {"longest wait: %s", "mayor espera: %s"},
	"P99Is":            {"99th percentile: %s", "percentil 99: %s"},
	"Details":          {"Details", "Detalles"},
	"SinceStart":       {"Counts begin when the balancer starts, and again after the function had no worker and no task.", "Los recuentos empiezan al arrancar el balanceador, y de nuevo si la función se queda sin trabajadores ni tareas."},
}
