from datetime import datetime

from airflow.sdk import dag, task


@task
def square(number):
    return number * number


@task
def total(numbers):
    return sum(numbers)


@dag(schedule="@once", start_date=datetime(2024, 1, 1), is_paused_upon_creation=False)
def squares():
    total(square.expand(number=[2, 3]))


squares()
