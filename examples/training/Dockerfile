FROM python:3.13-slim
RUN pip install --no-cache-dir torch==2.13.0 transformers==5.17.0
COPY train.py /
# The pod downloads the model from Hugging Face into this directory.
ENV HF_HOME=/tmp/models
RUN useradd --uid 1000 trainer
USER 1000
ENTRYPOINT ["python", "/train.py"]
