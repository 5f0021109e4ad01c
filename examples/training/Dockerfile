FROM python:3.15-slim
RUN pip install --no-cache-dir torch==2.16.0 transformers==5.27.1
COPY train.py /
# The pod downloads the model from Hugging Face into this directory.
ENV HF_HOME=/tmp/models
RUN useradd --uid 1000 trainer
USER 1000
ENTRYPOINT ["python", "/train.py"]
