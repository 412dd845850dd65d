from prefect import flow, tags, task


@task
def square(number):
    return number * number


@flow
def squares():
    return square(2) + square(3)


with tags("nightly"):
    assert squares() == 13
