import type { LucideIcon } from 'lucide-react';
import { createContext, type ReactNode, useContext, useState } from 'react';
import { refreshAll, useRights, useSession } from '../api/hooks';
import { type Phrase, t } from '../i18n/translate';
import { preferences } from '../lib/preferences';
import { Dialog } from './Dialog';
import { type Fields, Form, useSubmit } from './Form';
import { Failure } from './Loaded';
import { showToast } from './Toast';

export function useReadOnly(): boolean {
  const chosen = preferences.readOnly.useValue() === 'true';
  return useSession().readOnly || chosen;
}

const CloseContext = createContext(() => {});

interface ActionProps {
  label: Phrase;
  subject?: string;
  icon?: LucideIcon;
  look?: 'primary' | 'danger';
  disabled?: boolean;
  /** The right without which the action is not offered. The default is Update on the cluster. */
  needs?: [action: 'Pub' | 'Sub' | 'Create' | 'Update' | 'Delete', resource: string];
  children: ReactNode;
}

/** A button that opens a dialog with an ActionForm. Every change goes through one, so none happens with a single click. */
export function Action({
  label,
  subject,
  icon: Icon,
  look,
  disabled,
  needs = ['Update', 'Cluster'],
  children,
}: ActionProps) {
  const [open, setOpen] = useState(false);
  const readOnly = useReadOnly();
  const close = () => setOpen(false);
  const rights = useRights(needs[1]);
  if (!rights || rights.denied.includes(needs[0])) return null;
  return (
    <>
      <button
        className={look}
        disabled={disabled || readOnly}
        title={readOnly ? t('Read-only') : undefined}
        onClick={() => setOpen(true)}
      >
        {Icon && <Icon />}
        {t(label)}
      </button>
      {open && (
        <Dialog title={subject ? `${t(label)}: ${subject}` : t(label)} onClose={close}>
          <CloseContext value={close}>{children}</CloseContext>
        </Dialog>
      )}
    </>
  );
}

interface ActionFormProps {
  confirm: Phrase;
  destructive?: boolean;
  disabled?: boolean;
  /** Makes the change. It may return the text that confirms it, or null if the dialog has a further step. */
  run: (field: Fields) => Promise<string | object | null>;
  children: ReactNode;
}

export function ActionForm({ confirm, destructive, disabled, run, children }: ActionFormProps) {
  const close = useContext(CloseContext);
  const { submit, busy, error } = useSubmit(async (field) => {
    const outcome = await run(field);
    if (outcome === null) return;
    showToast(typeof outcome === 'string' ? outcome : t('The change was applied.'));
    close();
    refreshAll();
  });
  return (
    <Form className="stack" onSubmit={submit}>
      {children}
      {error && <Failure error={error} />}
      <div className="row end">
        <button type="button" onClick={close}>
          {t('Cancel')}
        </button>
        <button className={destructive ? 'primary danger' : 'primary'} disabled={disabled} aria-disabled={busy}>
          {t(confirm)}
        </button>
      </div>
    </Form>
  );
}
