import sys

import optuna


def objective(trial):
    x = trial.suggest_float("x", -5, 5)
    trial.set_user_attr("shape", trial.suggest_categorical("shape", ["round", "flat"]))
    trial.report(float("inf"), step=0)
    return (x - 2) ** 2


storage = optuna.storages.RDBStorage(sys.argv[1], heartbeat_interval=60)
study = optuna.create_study(study_name="parabola", storage=storage, load_if_exists=sys.argv[2] == "use")
study.enqueue_trial({"x": 2.0})
study.optimize(objective, n_trials=6, n_jobs=2)
assert study.best_value == 0 and study.best_params["x"] == 2
assert [trial.number for trial in study.trials] == list(range(6 if sys.argv[2] == "migrate" else 12))
assert all(trial.intermediate_values == {0: float("inf")} for trial in study.trials)
